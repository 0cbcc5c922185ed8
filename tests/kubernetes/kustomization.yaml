# SPDX-License-Identifier: Apache-2.0
#
# The shipped manifests, with all three replicas on the one node.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [shipped]
patches:
  - target: {kind: StatefulSet}
    patch: '[{"op": "remove", "path": "/spec/template/spec/affinity"}]'
