# SPDX-License-Identifier: Apache-2.0
#
# The tree at /mnt/quorumfs/tree of every node, for all its pods: docs/using/containers.md, "Kubernetes".
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorumfs-mount
spec:
  # A new pod ends the open files, locks and watches of its node. So drain the node, and then delete the old pod.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app: quorumfs-mount}
  template:
    metadata:
      labels: {app: quorumfs-mount}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Locks and lifetimes need to see the processes of other pods.
      hostPID: true
      # Locked jobs have 20 s to end.
      terminationGracePeriodSeconds: 30
      priorityClassName: system-node-critical
      # The mount must be wherever an application can be, and must not be evicted before it.
      tolerations: [{operator: Exists}]
      containers:
        - name: mount
          image: localhost/quorumfs
          imagePullPolicy: IfNotPresent
          args: [mount]
          env:
            - name: NODE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - name: QUORUMFS_SERVERS
              value: quorumfs-0.quorumfs,quorumfs-1.quorumfs,quorumfs-2.quorumfs
            - name: QUORUMFS_OPTIONS
              value: name=$(NODE)
            - name: QUORUMFS_SECRETS
              value: /etc/quorumfs/secrets
          readinessProbe:
            exec:
              command: [grep, -qx, state ok, /mnt/quorumfs/tree/.quorumfs/status]
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          # Kubernetes allows Bidirectional only to privileged containers.
          securityContext: {privileged: true}
          volumeMounts:
            - {name: above, mountPath: /mnt/quorumfs, mountPropagation: Bidirectional}
            - {name: run, mountPath: /run/quorumfs}
            - {name: secrets, mountPath: /etc/quorumfs/secrets, readOnly: true}
      volumes:
        - name: above
          hostPath: {path: /mnt/quorumfs, type: DirectoryOrCreate}
        - name: run
          emptyDir: {medium: Memory}
        - name: secrets
          secret: {secretName: quorumfs-mount, defaultMode: 0440}
