# SPDX-License-Identifier: Apache-2.0
#
# `kubectl apply -k` installs the replicas and the mounts: docs/using/containers.md, "Kubernetes".
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
transformers:
  # The field `namespace` would also move the claim of a team out of the team's namespace.
  - |-
    apiVersion: builtin
    kind: NamespaceTransformer
    metadata: {name: namespace, namespace: quorumfs}
    unsetOnly: true
images:
  - name: localhost/quorumfs
    newName: localhost/quorumfs # the image in your registry
resources:
  - namespace.yaml
  - network-policy.yaml
  - replicas.yaml
  - mounts.yaml
  #- team.yaml
