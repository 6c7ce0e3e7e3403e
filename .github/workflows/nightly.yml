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
        run: echo "suites=$(.ci/long --list | jq -Rnc '[inputs]')" >> "$GITHUB_OUTPUT"

  long:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    steps:
      # The upgrade suite builds earlier releases from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - if: matrix.suite == 'kubernetes'
        uses: mamba-org/setup-micromamba@v2
      # Namespaces and the full disk of the chaos suite need root.
      - run: sudo env "PATH=$PATH" "FIRST_SEED=$FIRST_SEED" CI=true .ci/long "$SUITE"
        env:
          FIRST_SEED: ${{ inputs.first-seed }}
          SUITE: ${{ matrix.suite }}
