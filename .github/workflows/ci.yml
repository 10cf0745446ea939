name: ci
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 25
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the pins and the releases are older commits
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x # go.mod names the oldest patch, which has known vulnerabilities
          check-latest: true
      # Some tests need root.
      - run: sudo chown -R root . && sudo env "PATH=$PATH" bash .ci/run

  # The core alone, with the oldest Go that it supports.
  tests:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.25.x
          check-latest: true
      - run: go test -timeout 25m ./... # a sync is slow on both
