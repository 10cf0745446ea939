#!/usr/bin/env bash
# Runs fuzz targets, one after the other:
#
#	fuzz/run-targets.sh 15s                  # all targets, 15 seconds each
#	fuzz/run-targets.sh 10m FuzzOpenDir      # one target
#	fuzz/run-targets.sh 1000000x FuzzOpenDir # a number of executions instead of a time
#
# It prints a line for each target: executions, executions a second, and inputs that reached new
# code. The exit code is 1 if a target failed.
#
# go test writes an input that fails to testdata/fuzz/TARGET in the package, and keeps the others in
# $(go env GOCACHE)/fuzz. Environment variables:
#
#	PACKAGE   the directory of the package, in any module; the default is fuzz
#	PARALLEL  the number of workers; the default is 2
#	CRASHERS  a directory that gets a copy of each input that fails
#
# own.sh makes the fuzzer twice as fast.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "${PACKAGE:-$here}"

[ $# -ge 1 ] || { echo "usage: $0 DURATION|EXECUTIONSx [TARGET…]" >&2; exit 2; }
readonly duration=$1; shift
readonly parallel=${PARALLEL:-2}
readonly crashers=${CRASHERS:-}
export GOGC=${GOGC:-1000}   # 1.5 times the executions a second

if [ $# -eq 0 ]; then
	mapfile -t targets < <(go test -list '^Fuzz' . | grep '^Fuzz')
	[ ${#targets[@]} -gt 0 ] || { echo "go test lists no fuzz target in $PWD" >&2; exit 1; }
	set -- "${targets[@]}"
fi

out=$(mktemp)
trap 'rm -f "$out"' EXIT
failed=0 total=0
for target in "$@"; do
	# -fuzzminimizetime 1x: minimising a single input can take a minute.
	# If the time is over while an input runs, go test may fail with 'context deadline exceeded'
	# (golang.org/issue/75804). That is no failure of the target unless go test names an input.
	if ! go test -toolexec "$here/own.sh" -run '^$' -fuzz "^$target\$" -fuzztime "$duration" -fuzzminimizetime 1x -timeout 0 -parallel "$parallel" . >"$out" 2>&1 &&
		{ grep -q 'Failing input\|panic:\|hung or terminated' "$out" || ! grep -q '^ *context deadline exceeded$' "$out"; }; then
		failed=1
		printf '%-22s FAILED\n' "$target"
		cut -c1-2000 "$out" >&2
		input=$(sed -n 's/.*Failing input written to \(.*\)/\1/p' "$out" | head -n 1)
		if [ -n "$crashers" ] && [ -f "$input" ]; then
			mkdir -p "$crashers/$target"
			cp "$input" "$crashers/$target/"
		fi
		continue
	fi
	last=$(grep -o 'execs: .*' "$out" | tail -n 1 || true)
	execs=$(sed -n 's/execs: \([0-9]*\).*/\1/p' <<<"$last")
	new=$(sed -n 's/.*new interesting: \([0-9]*\).*/\1/p' <<<"$last")
	if [ -z "$execs" ] || [ "$execs" -eq 0 ]; then
		failed=1
		printf '%-22s FAILED: no input was executed\n' "$target"
		cut -c1-2000 "$out" >&2
		continue
	fi
	took=$(sed -n 's/^fuzz: elapsed: \([0-9hms]*\), execs.*/\1/p' "$out" | tail -n 1 |
		awk '{ n = 0; s = 0; for (i = 1; i <= length($0); i++) { c = substr($0, i, 1)
			if (c ~ /[0-9]/) n = 10 * n + c; else { s += n * (c == "h" ? 3600 : c == "m" ? 60 : 1); n = 0 } } print s }')
	total=$((total + execs))
	printf '%-22s %10d executions %7d/s %6d new inputs\n' "$target" "$execs" $((execs / (took > 0 ? took : 1))) "$new"
done
printf '%-22s %10d executions\n' total "$total"
exit $failed
