name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    # The tests use Debian 12's etcdctl 3.4, and create network namespaces and cgroups.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto # the simulator pins its Go release
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26 # Debian 12's is too old
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
