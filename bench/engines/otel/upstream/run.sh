#!/usr/bin/env bash
# Runs two suites of the OpenTelemetry project on the checkout's adapter/otel: the tests of the collector's persistent
# queue, and those of the client and the extension of file_storage. ../../go.mod pins their versions.
#
# The script copies each module to a temporary directory, where the files in testdata redirect its tests. It changes
# no assertion. The stores are on a tmpfs, since one test puts two million items.
source "$(dirname "${BASH_SOURCE[0]}")/../../../../.ci/lib.sh"

readonly testdata=$checkout/bench/engines/otel/upstream/testdata
work=$(mktemp -d)
stores=$(TMPDIR=/dev/shm mktemp -d)
trap 'rm -rf "$work" "$stores"' EXIT
failed=

# enter MODULE moves to a copy of the module. The copy takes Tidemark from the checkout.
enter() {
	local ours=$checkout/bench/engines dir
	step "$(go list -C "$ours" -m "$1")"
	go mod download -C "$ours" "$1"
	cp -r --no-preserve=mode "$(go list -C "$ours" -m -f '{{.Dir}}' "$1")" "$work/${1##*/}"
	cd "$work/${1##*/}"
	sed -i '/^replace .* => \.\./d' go.mod
	cat "$ours/go.sum" >>go.sum
	go mod edit -require "$module/adapter/otel@v0.0.0" -replace "$module=$checkout"
	for dir in adapter/otel adapter/compress; do
		go mod edit -replace "$module/$dir=$checkout/$dir"
	done
	passed=0 on_tidemark=0
}

# tests PATTERN FILE... lists the tests that have a line with the pattern.
tests() {
	awk -F'[ (]' -v pattern="$1" '/^(func|package) / { name = $2 } name ~ /^Test/ && $0 ~ pattern { print name }' "${@:2}" | uniq
}

# run PACKAGE TEST... runs each test in a process of its own, to see which ones reach Tidemark.
run() {
	local name
	quietly go test -c -mod=mod -trimpath -o "$work/test" "$1"
	for name in "${@:2}"; do
		if ! TMPDIR=$stores "$work/test" -test.v -test.timeout 10m -test.run "^$name\$" -test.skip "$subtests" >"$work/log" 2>&1 ||
			! grep -q "^--- PASS: $name " "$work/log"; then
			tail -n 60 "$work/log"
			failed+=" $name"
			continue
		fi
		passed=$((passed + 1))
		if grep -qx 'ON TIDEMARK' "$work/log"; then
			on_tidemark=$((on_tidemark + 1))
		else
			echo "opens no store: $name"
		fi
	done
}

# expect N fails unless N tests have passed on Tidemark.
expect() {
	echo "$passed tests passed, $on_tidemark of them on Tidemark"
	[ -z "$failed" ] || fail "these tests have failed:$failed"
	[ "$on_tidemark" = "$1" ] || fail "want $1 tests on Tidemark: the suite has changed, or a redirect no longer applies"
}

excluded=$(cut -d' ' -f1 "$testdata/excluded.txt")
subtests=$(grep / <<<"$excluded" | paste -sd'|')

enter github.com/open-telemetry/opentelemetry-collector-contrib/extension/storage/filestorage
cp "$testdata/client.go" tidemark_test.go
for name in $excluded; do
	grep -qw "${name#*/}" {client,extension}_test.go || fail "excluded.txt has $name, but the suite does not"
done
sed 's/^/excluded: /' "$testdata/excluded.txt"
mapfile -t names < <(tests . {client,extension}_test.go | grep -vxF "$excluded")
for name in newTestExtension "${names[@]}"; do
	sed -i "/^func $name(/,/^}/ { s/newTestClient(/newTidemarkClient(/; s/NewFactory(/newTidemarkFactory(/ }" \
		{client,extension}_test.go
done
run . "${names[@]}"
expect "${#names[@]}"

enter go.opentelemetry.io/collector/exporter/exporterhelper
rm internal/storagetest/*.go
cp "$testdata/queue.go" internal/storagetest
for package in . ./internal/queuebatch ./internal/queue; do
	mapfile -t names < <({
		tests storagetest $package/*_test.go
		[ $package != ./internal/queue ] || tests . $package/persistent_queue_test.go
	} | sort -u)
	run $package "${names[@]}"
done
expect 21
