name: Nightly sweep

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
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
        run: bin/holdfast-sim sweep --from "$((GITHUB_RUN_NUMBER * SEEDS))" --seeds "$SEEDS" --duration 20s --time 2h
      - name: Keep the failing runs
        if: failure()
        uses: actions/upload-artifact@v5
        with:
          name: sim-failures
          path: |
            bin/sim-failures
            bin/guest.wasm
