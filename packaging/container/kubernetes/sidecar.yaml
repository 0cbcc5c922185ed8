# SPDX-License-Identifier: Apache-2.0
#
# An example: an agent in each pod installs /config/shop of the tree at /config/shop of the application, in place of a
# ConfigMap (docs/using/containers.md, "A sidecar instead of a ConfigMap"). It needs no mount, and passes the Pod Security
# level `restricted`.
apiVersion: apps/v1
kind: StatefulSet # A pod keeps its name, so its agent takes the place of the one before.
metadata:
  name: shop
  namespace: shop
spec:
  replicas: 3
  serviceName: shop
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: agent
          image: localhost/quorumfs
          imagePullPolicy: IfNotPresent
          restartPolicy: Always # keeps it running beside the application
          env:
            - name: SERVERS
              value: quorumfs-0.quorumfs.quorumfs,quorumfs-1.quorumfs.quorumfs,quorumfs-2.quorumfs.quorumfs
            # Put your application's check here. It must read only $QUORUMFS_DIR, and follow no link there.
            - name: CHECK
              value: test ! -L "$QUORUMFS_DIR/shop.conf" && grep -q '^greeting = ' "$QUORUMFS_DIR/shop.conf"
          # The agent wants its secrets with the mode 600, which a volume cannot give to a user other than root.
          command:
            - sh
            - -ec
            - |
              install -m 600 /dev/null /tmp/values
              install -m 600 /secrets/* /tmp
              exec quorumctl --server "$SERVERS" --key /tmp/agent.key watch --install /config/shop \
                  --state /tmp/state --values /tmp/values --check "$CHECK" --exec ': >/tmp/installed' /config/shop
          # The application starts when this probe has passed.
          startupProbe:
            exec:
              command: [test, -e, /tmp/installed]
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 3600
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: agent, mountPath: /tmp}
            - {name: secrets, mountPath: /secrets, readOnly: true}
      containers:
        - name: application
          image: localhost/quorumfs
          imagePullPolicy: IfNotPresent
          command: [sh, -ec, "trap 'exit 0' TERM; cat /config/shop/shop.conf; sleep infinity & wait"]
          securityContext: *unprivileged
          # Add no subPath of a file: it would keep the old content.
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
      volumes:
        - name: config
          emptyDir: {medium: Memory}
        - name: agent
          emptyDir: {medium: Memory}
        - name: secrets
          secret: {secretName: quorumfs-agent, defaultMode: 0440}
