name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    name: Build (${{ matrix.name }})
    strategy:
      matrix:
        # Each binary is built on its own platform, so that the script can run it.
        include:
          - { name: linux-x86-64, os: ubuntu-24.04, rust: musl }
          - { name: linux-arm64, os: ubuntu-24.04-arm, rust: musl }
          - { name: macos-x86-64, os: macos-15-intel, rust: stable }
          - { name: macos-arm64, os: macos-15, rust: stable }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: .ci/install-rust ${{ matrix.rust }}
      - run: packaging/build.sh --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.name }}
          path: target/package/
          if-no-files-found: error

  draft:
    name: Draft the release
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v8
        with:
          path: target/package
          merge-multiple: true
      - run: .ci/draft-release "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
