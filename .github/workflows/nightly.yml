name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
    inputs:
      first-seed:
        description: Repeats the seeds of an earlier run. Leave it empty for new ones.

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "suites=$(.ci/long --list | grep -vx platforms | jq -Rnc '[inputs]')" >> "$GITHUB_OUTPUT"

  # This suite takes Wine from a mirror of Debian, and needs namespaces.
  platforms:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: node:20-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v5
      - run: .ci/long platforms

  long:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    steps:
      # Several suites build the last release from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - if: contains(fromJSON('["kubernetes", "chart", "helm", "archive", "grpc", "benchmarks"]'), matrix.suite)
        uses: mamba-org/setup-micromamba@v3
      # The runner has no mirror of Debian, from which these suites would take etcd 3.5.
      - if: contains(fromJSON('["interop", "differential", "take-over", "benchmarks"]'), matrix.suite)
        run: |
          mkdir -p "$RUNNER_TEMP/etcd"
          gh release download v3.5.16 --repo etcd-io/etcd --pattern '*-linux-amd64.tar.gz' --output - |
            tar -xz --strip-components 1 -C "$RUNNER_TEMP/etcd"
        env:
          GH_TOKEN: ${{ github.token }}
      # Namespaces and the full disk of the chaos suite need root.
      - run: sudo env "PATH=$PATH" "FIRST_SEED=$FIRST_SEED" "PROGRAMS_OF_ETCD_3_5=$RUNNER_TEMP/etcd" CI=true .ci/long "$SUITE"
        env:
          FIRST_SEED: ${{ inputs.first-seed }}
          SUITE: ${{ matrix.suite }}
