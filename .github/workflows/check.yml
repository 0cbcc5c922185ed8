# SPDX-License-Identifier: Apache-2.0
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need Debian and root. They mount filesystems and create namespaces, and their orphans need an init.
    container:
      image: debian:12
      options: --privileged --init
    steps:
      # Without git, the checkout would be no clone.
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: .ci/run
