name: nightly
on:
  schedule:
    - cron: 17 1 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 360 # the most that GitHub allows
    steps:
      # GitHub promises 14 GB, which two parts and all caches can fill.
      - name: Free disk space
        run: |
          sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /usr/share/swift
          df -h . /tmp
      # The part kernel mounts erofs, which some of Azure's kernels have in a package of its own.
      - name: Load erofs
        continue-on-error: true # only that part needs it
        run: sudo modprobe erofs || { sudo apt-get update && sudo apt-get install -y "linux-modules-extra-$(uname -r)"; }
      # The image's chromium is a development snapshot, and its Chrome is a release.
      - run: sudo ln -sf "$(command -v google-chrome)" /usr/local/bin/chromium
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the pins and the releases are older commits
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.26.x
          check-latest: true
          cache: false # the night's caches would push the gate's out of the repository's 10 GB
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: bash .github/as-root bash .ci/nightly
        timeout-minutes: 330 # leaves time for the upload
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: nightly-${{ github.sha }}
          path: .git/nightly/record-*
          include-hidden-files: true
