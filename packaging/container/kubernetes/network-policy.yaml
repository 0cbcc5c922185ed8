# SPDX-License-Identifier: Apache-2.0
#
# Which pods may connect to the replicas. Applications that use a mount need no connection.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorumfs
spec:
  podSelector:
    matchLabels: {app: quorumfs-replica}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2888}]
      from:
        - podSelector:
            matchLabels: {app: quorumfs-replica}
    - ports: [{port: 2181}]
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {quorumfs-clients: "true"}
    - ports: [{port: 8080}]
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {quorumfs-monitoring: "true"}
