# SPDX-License-Identifier: Apache-2.0
#
# Only the mounts need privileges. The replicas pass the level `restricted`.
apiVersion: v1
kind: Namespace
metadata:
  name: quorumfs
  labels: {pod-security.kubernetes.io/enforce: privileged}
