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
    timeout-minutes: 75 # three times the gate's budget for an empty cache
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the pins and the releases are older commits
          persist-credentials: false
      - id: go
        uses: actions/setup-go@v7
        with:
          go-version: 1.26.x # go.mod names the oldest patch, which has known vulnerabilities
          check-latest: true
          cache: false # it would save the runner's caches, and the gate fills those of root
      - uses: actions/cache@v5
        with:
          path: ~/root
          key: gate-${{ matrix.os }}-${{ steps.go.outputs.go-version }}-${{ hashFiles('**/go.sum') }}
          restore-keys: gate-${{ matrix.os }}-${{ steps.go.outputs.go-version }}- # each pin changes a go.sum
      - run: bash .github/as-root bash .ci/run ${{ github.event_name == 'pull_request' && 'no-pins' || '' }}

  # Each published module as a user tests it, with the Go of its go.mod and with the newest release.
  versions:
    strategy:
      fail-fast: false
      matrix:
        include:
          - go: 1.25.0
            flags: -cpu 1 # avoids a race in its testing/synctest: see docs/testing.md
          - go: stable
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: ${{ matrix.go }}
      # With auto, a module that needs a later Go gets exactly that of its go.mod.
      # With CI=false, a test skips if it needs root or a missing program. The gate runs those tests.
      - run: GOTOOLCHAIN=auto CI=false bash .ci/test -published -count 1 ${{ matrix.flags }}

  # The core and walctl, with the oldest Go that they support.
  systems:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 75
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.25.x
          check-latest: true
      - run: go test -count 1 -timeout 40m ./... # a sync is slow on both
      - run: go test -C cmd/walctl -count 1 -timeout 30m ./...
