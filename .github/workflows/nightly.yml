name: Nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        script:
          - .ci/nightly seeds
          - .ci/nightly long
          - .ci/nightly cases
          - .ci/nightly stalls
          - .ci/nightly compare
          # Advisories appear without a change on our side.
          - .ci/deny advisories
    name: ${{ matrix.script }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          # The last release is built from the history.
          fetch-depth: 0
      - run: .ci/install-rust stable
      - run: ${{ matrix.script }}
