name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tests compare Holdfast with Debian 12's etcd 3.4, and create network namespaces and cgroups.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto # the simulator pins its Go release
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 22 # Debian 12's is too old for Playwright
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run nightly

  sweep:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    env:
      SEEDS: 10000
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: make guest
        env:
          GOTOOLCHAIN: auto # the simulator pins its Go release
      - name: Run seeds that no earlier sweep has run
        run: bin/holdfast-sim sweep --from "$((GITHUB_RUN_NUMBER * SEEDS))" --seeds "$SEEDS" --time 2h
      - name: Keep the failing runs
        if: failure()
        uses: actions/upload-artifact@v5
        with:
          name: sim-failures
          path: |
            bin/sim-failures
            bin/guest.wasm
