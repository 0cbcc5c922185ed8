# SPDX-License-Identifier: Apache-2.0
#
# Three replicas: docs/using/containers.md, "Kubernetes".

# The names of the replicas: quorumfs-0.quorumfs and so on.
apiVersion: v1
kind: Service
metadata:
  name: quorumfs
spec:
  clusterIP: None
  # Replicas become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {app: quorumfs-replica}
  ports:
    - {name: clients, port: 2181}
    - {name: peers, port: 2888}
---
# Routes ZooKeeper clients and health checks to any ready replica.
apiVersion: v1
kind: Service
metadata:
  name: quorumfs-clients
spec:
  selector: {app: quorumfs-replica}
  ports:
    - {name: clients, port: 2181}
    - {name: http, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorumfs
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: quorumfs-replica}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorumfs
spec:
  serviceName: quorumfs
  replicas: 3
  # The first replica is not ready before the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: quorumfs-replica}
  template:
    metadata:
      labels: {app: quorumfs-replica}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: quorumfs-replica}
      securityContext:
        runAsNonRoot: true
        runAsUser: 2181
        runAsGroup: 2181
        fsGroup: 2181
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: replica
          image: localhost/quorumfs
          imagePullPolicy: IfNotPresent
          args: [replica]
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # Clients follow the advertised names, so these must resolve in every namespace.
            - name: QUORUMFS_ADVERTISE
              value: $(POD).quorumfs.$(NAMESPACE).svc
            - name: QUORUMFS_MEMBERS
              value: quorumfs-0.quorumfs,quorumfs-1.quorumfs,quorumfs-2.quorumfs
            - name: QUORUMFS_SECRETS
              value: /etc/quorumfs/secrets
            - name: QUORUMFS_SETTINGS
              value: |
                # ZooKeeper clients need this line, unless they have certificates:
                #plain = everywhere
          ports:
            - {name: clients, containerPort: 2181}
            - {name: peers, containerPort: 2888}
            - {name: http, containerPort: 8080}
          # Not /health: it fails while a replica waits for a majority, and a restart would not help.
          startupProbe:
            httpGet: {path: /metrics, port: http}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /metrics, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorumfs}
            - {name: run, mountPath: /run/quorumfs}
            - {name: secrets, mountPath: /etc/quorumfs/secrets, readOnly: true}
      volumes:
        - name: run
          emptyDir: {medium: Memory}
        - name: secrets
          secret: {secretName: quorumfs-peer, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
