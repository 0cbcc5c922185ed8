# SPDX-License-Identifier: Apache-2.0
#
# The shipped manifests, with all three replicas on the one node.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [shipped]
patches:
  - target: {kind: StatefulSet}
    patch: '[{"op": "remove", "path": "/spec/template/spec/affinity"}]'
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: quorumfs, namespace: quorumfs}
      spec:
        template:
          spec:
            containers:
              - name: replica
                env: [{name: QUORUMFS_SETTINGS, value: "zk_publish_addresses = true\nplain = loopback"}]
