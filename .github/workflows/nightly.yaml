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
    timeout-minutes: 150
    # The tests compare Holdfast with Debian 12's etcd 3.4, and create network namespaces and cgroups.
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
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run nightly

  # The other jobs use the Go release in go.mod, but a new contributor installs the newest.
  newest-go:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          check-latest: true
      - run: make test
        env:
          GOTOOLCHAIN: auto # the simulator pins its Go release

  # The result includes the standard library, and the packages are built with the newest Go release.
  vulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          check-latest: true
      - run: make vulncheck

  sweep:
    runs-on: ubuntu-latest
    timeout-minutes: 330
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: short, flags: --seeds 10000 --time 2h}
          - {name: long, flags: --preset long --time 5h}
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
      - name: Run seeds that no earlier night has run
        run: bin/holdfast-sim sweep --from "$((GITHUB_RUN_NUMBER * 10000))" --jobs "$(nproc)" ${{ matrix.flags }}
      - name: Keep the failing runs
        if: failure()
        uses: actions/upload-artifact@v5
        with:
          name: sim-failures-${{ matrix.name }}
          path: |
            bin/sim-failures
            bin/guest.wasm

  # A mutant has a budget of five CPU minutes, so a shard of 25 takes at most about an hour after the build.
  mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - name: Check that the simulator catches each injected bug
        run: |
          make guest
          ids=$(basename -a sim/mutant/patches/*.patch | cut -d- -f1 | split -n r/${{ matrix.shard }} | paste -sd,)
          bin/holdfast-sim mutants --only "$ids"
        env:
          GOTOOLCHAIN: auto # the simulator pins its Go release

  # "make soak" uses only the v3 API.
  soak-v2:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: go build -o bin/ ./cmd/holdfast ./cmd/holdfast-jepsen
      - run: bin/holdfast-jepsen run --preset soak
