#!/usr/bin/env bash
# Runs a command at the root of the checkout. The crash tests and the fuzz targets of package fuzz then
# give each log a codec:
#
#	adapter/compress/with-codec.sh zstd+encrypted go test ./fuzz -run 'Fuzz|Crash'
#	adapter/compress/with-codec.sh s2 fuzz/run-targets.sh 1m FuzzOpScript
#
# The codecs are encrypted, s2, zstd, s2+encrypted and zstd+encrypted. The log's module must not import
# this one. So a workspace joins the two, and an overlay adds testdata/codec.go to these tests.
set -euo pipefail
[ $# -ge 2 ] || { echo "usage: $0 CODEC COMMAND..." >&2; exit 2; }
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export GOWORK=$work/go.work TEST_CODEC=$1 GOFLAGS="${GOFLAGS:-} -overlay=$work/overlay.json"
printf '{"Replace": {"%s": "%s"}}\n' "$PWD/fuzz/overlay_test.go" "$PWD/adapter/compress/testdata/codec.go" >"$work/overlay.json"
printf 'go 1.25.0\nuse "%s"\nuse "%s"\n' "$PWD" "$PWD/adapter/compress" >"$GOWORK"
"${@:2}"
