# SPDX-License-Identifier: Apache-2.0
#
# An example: the team `web` gets one directory of the tree. Copy this file for each team. The key in the secret decides
# which directory that is, and whether pods can write: docs/using/containers.md, "A mount in a pod".

# A volume, because the Pod Security levels `baseline` and `restricted` refuse a hostPath in a pod.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: quorumfs-web
spec:
  # Only this claim gets the volume.
  claimRef: {namespace: web, name: quorumfs}
  storageClassName: ""
  accessModes: [ReadWriteMany]
  capacity: {storage: 1Gi} # required, but without effect
  hostPath: {path: /mnt/quorumfs-web, type: DirectoryOrCreate}
---
# The claim lives as long as the volume, because a volume whose claim was deleted is never bound again.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quorumfs
  namespace: web
spec:
  volumeName: quorumfs-web
  storageClassName: ""
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
# As in mounts.yaml, but with the team's key and folder.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorumfs-web
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app: quorumfs-web}
  template:
    metadata:
      labels: {app: quorumfs-web}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      hostPID: true
      terminationGracePeriodSeconds: 30
      priorityClassName: system-node-critical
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
          securityContext: {privileged: true}
          volumeMounts:
            - {name: above, mountPath: /mnt/quorumfs, mountPropagation: Bidirectional}
            - {name: run, mountPath: /run/quorumfs}
            - {name: secrets, mountPath: /etc/quorumfs/secrets, readOnly: true}
      volumes:
        - name: above
          hostPath: {path: /mnt/quorumfs-web, type: DirectoryOrCreate}
        - name: run
          emptyDir: {medium: Memory}
        - name: secrets
          secret: {secretName: quorumfs-web, defaultMode: 0440}
