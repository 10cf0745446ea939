#!/usr/bin/env bash
# Runs the tests of the format and of recovery on other processors. Then these and x86-64 continue each other's logs:
#
#	bash fuzz/arch.sh [386|arm64|s390x|ppc64]...
#
# The default is the first three. All but 386 run in an emulator (Debian: apt-get install qemu-user-static).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly packages='index segment recovery internal/frontfile internal/testkit/refdecoder'
declare -rA emulators=(
	[amd64]=''
	[386]='' # 32 bits
	[arm64]=qemu-aarch64-static
	[s390x]=qemu-s390x-static # big-endian
	[ppc64]=qemu-ppc64-static # big-endian
)

fail() { printf 'arch: %s\n' "$*" >&2; exit 1; }
step() { printf '== %4ds  %s\n' "$SECONDS" "$*"; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CGO_ENABLED=0

# test_on ARCH builds the tests for a processor, and runs them.
test_on() {
	local arch=$1 pkg
	for pkg in $packages fuzz; do
		step "$arch $pkg"
		GOARCH=$arch go test -c -o "$work/$arch.test" "./$pkg"
		local filter=. scale=test
		[ "$pkg" = fuzz ] && scale=quick && filter='^(TestGoldenLogsAreReadForEver|TestOptionCorporaAreWhatTheySay|TestCorpusHasEveryKind|TestOpenedLogsAgreeWithTheSecondDecoder)$'
		(cd "$pkg" && TEST_SCALE=$scale ${emulators[$arch]} "$work/$arch.test" -test.run "$filter" -test.timeout 20m) || fail "$arch: $pkg"
	done
}

# walctl_on ARCH ARGUMENT... runs walctl on a processor.
walctl_on() { ${emulators[$1]} "$work/walctl-$1" "${@:2}"; }

# hand_over FIRST SECOND [FLAG...] lets one processor write a log with several segments. The other one
# continues it, and then both must find all records.
hand_over() {
	local log=$work/log flags=("${@:3}") arch
	rm -rf "$log"
	walctl_on "$1" append "${flags[@]}" -batch 9 -segment-size 64KiB "$log" "$work/lines" >/dev/null
	walctl_on "$2" append "${flags[@]}" -batch 40 "$log" "$work/lines" >/dev/null
	for arch in "$1" "$2"; do
		walctl_on "$arch" verify "${flags[@]}" "$log" >"$work/report" || fail "$arch finds damage in the log of $1 and $2: $(cat "$work/report")"
		walctl_on "$arch" cat "${flags[@]}" "$log" {1..800} | cmp - "$work/records" || fail "$arch reads other records than $1 and $2 wrote"
	done
}

# exchange_logs ARCH... runs hand_over for each pair, plain and encrypted.
exchange_logs() {
	local first second n
	for first; do
		GOARCH=$first go build -C cmd/walctl -tags nos3 -o "$work/walctl-$first"
	done
	for n in {1..400}; do printf '%*d\n' $((n * n % 2500)) "$n"; done >"$work/lines"
	cat "$work/lines" "$work/lines" | tr -d '\n' >"$work/records"
	printf '%064x\n' 1234567890 >"$work/keys"
	for first; do
		for second; do
			[ "$first" != "$second" ] || continue
			step "$second continues the logs of $first"
			hand_over "$first" "$second"
			hand_over "$first" "$second" -keys "$work/keys"
		done
	done
}

[ $# != 0 ] || set -- 386 arm64 s390x
for arch; do
	[[ -v emulators[$arch] && $arch != amd64 ]] || fail "unknown processor $arch, want 386, arm64, s390x or ppc64"
	command -v "${emulators[$arch]:-true}" >/dev/null || fail "$arch: ${emulators[$arch]} is not installed (Debian: apt-get install qemu-user-static)"
done
for arch; do
	test_on "$arch"
done
exchange_logs amd64 "$@"
step 'all tests pass'
