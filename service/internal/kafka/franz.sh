#!/usr/bin/env bash
# Runs TestGroupETL, TestGroupSimple and TestTxnEtl, from franz-go's own suite, against tidemark serve.
# Each uses the classic protocol and KIP-848.
#
#	franz.sh [N [SERVERS]]
#
# It makes N runs (default 1), and then N runs in which the clients cut each connection after about a
# second. Each run has a new server. The output of a failed run and of its server is kept. go.mod
# pins the version of franz-go. With more than 1 server, each run has a cluster from tidemark dev.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

runs=${1:-1} servers=${2:-1}
if [[ $# -gt 2 || ! $runs =~ ^[1-9][0-9]*$ || ! $servers =~ ^[1-9]$ ]]; then
	echo "usage: franz.sh [number of runs [number of servers]]" >&2
	exit 2
fi

work=$(mktemp -d)
server=
trap '[[ -z $server ]] || stop || true; rm -rf "$work"' EXIT

# start starts a server on free ports, and sets server and address.
start() {
	rm -rf "$work/data" "$work/summary"
	mkfifo "$work/summary"
	local command=(serve --listen 127.0.0.1:0 --kafka-listen 127.0.0.1:0)
	[[ $servers == 1 ]] || command=(dev --servers "$servers" --free-ports)
	"$work/tidemark" --json "${command[@]}" --data "$work/data" >"$work/summary" 2>"$work/server.log" &
	server=$!
	address=$(head -n 1 "$work/summary" | sed -n 's/.*"kafka": *"\([^"]*\)".*/\1/p')
	if [[ -z $address ]]; then
		cat "$work/server.log" >&2
		exit 1
	fi
}

# stop stops the server, and returns its exit status.
stop() {
	local pid=$server
	server=
	kill "$pid" && wait "$pid"
}

# suite runs the test. A cached result would say nothing about the server, so -count=1 forbids one.
# TestClient_Produce runs first and alone, and makes the suite ask for the server's versions. Without it,
# TestGroupSimple may look at the answer too early, and skip KIP-848.
suite() {
	KGO_SEEDS=$address KGO_TEST_RF=$servers KGO_TEST_MAX_TOPIC_PARTS=3 KGO_TEST_RECORDS=50000 KGO_TEST_CHAOS=$1 \
		go test -count=1 -v -run 'TestClient_Produce$|TestGroupETL|TestGroupSimple|TestTxnEtl' github.com/twmb/franz-go/pkg/kgo >"$work/test.log" 2>&1
}

subtests() { grep -c -e "--- $1: Test.*/" "$work/test.log" || true; }

go build -o "$work/tidemark" ./cmd/tidemark
status=0
for chaos in 0 1; do
	for run in $(seq "$runs"); do
		start
		began=$SECONDS result=ok
		suite $chaos || result=FAIL
		stop || result=FAIL
		[[ $(subtests PASS) -gt 0 && $(subtests SKIP) == 0 ]] || result=FAIL
		line="$result: chaos $chaos, run $run of $runs, $((SECONDS - began)) s, $(subtests PASS) subtests passed, $(subtests SKIP) skipped"
		if [[ $result == FAIL ]]; then
			kept=$(mktemp -d "${TMPDIR:-/tmp}/franz.XXXXXX")
			mv "$work/test.log" "$work/server.log" "$kept"
			[[ $servers == 1 ]] || mv "$work"/data/*.log "$kept"
			line+=", output in $kept" status=1
		fi
		echo "$line"
	done
done
exit $status
