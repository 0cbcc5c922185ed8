# SPDX-License-Identifier: Apache-2.0
#
# An example: a pod of the team in team.yaml finds the team's directory at /q/tree. It passes the Pod Security level
# `restricted`.
apiVersion: v1
kind: Pod
metadata:
  name: application
  namespace: web
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    seccompProfile: {type: RuntimeDefault}
  initContainers:
    # A new node can start this pod before its mount.
    - name: wait-for-tree
      image: localhost/quorumfs
      imagePullPolicy: IfNotPresent
      command: [sh, -c, "until grep -qs state /q/tree/.quorumfs/status; do sleep 1; done"]
      securityContext: &unprivileged
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      # Add neither readOnly, which does not reach the tree, nor subPath, which breaks when the mount is replaced.
      volumeMounts: &tree
        - {name: quorumfs, mountPath: /q, mountPropagation: HostToContainer}
  containers:
    - name: application
      image: localhost/quorumfs
      imagePullPolicy: IfNotPresent
      command: [sleep, infinity]
      securityContext: *unprivileged
      volumeMounts: *tree
  volumes:
    - name: quorumfs
      persistentVolumeClaim: {claimName: quorumfs}
