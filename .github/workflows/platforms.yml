# SPDX-License-Identifier: Apache-2.0
#
# Other kernels, distributions and architectures change without a commit of ours, so their stages of the soak run each week.
name: platforms

on:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  platforms:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: debian:12
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # Debian lacks the servers of Kubernetes.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: micromamba create --yes -p /opt/kubernetes -c conda-forge kubernetes-{server,node,client}=1.34 etcd coredns
        shell: bash
      - run: git config --global --add safe.directory "$PWD" && make soak STAGES=platforms
