name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    name: Test (${{ matrix.os }}, ${{ matrix.rust }} Rust)
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04, rust: lint, part: lint }
          - { os: ubuntu-24.04, rust: stable, part: test }
          - { os: ubuntu-24.04, rust: oldest, part: test }
          - { os: macos-15, rust: stable, part: test }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: .ci/install-rust ${{ matrix.rust }}
      - run: .ci/run ${{ matrix.part }}

  deny:
    name: Dependencies
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - run: .ci/install-rust stable
      - run: .ci/deny
