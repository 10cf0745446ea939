#!/usr/bin/env bash
# Runs the tests in this directory and below it, which use Apache Kafka's own programs:
#
#	service/internal/apache/run.sh [arguments of go test]
#
# PACKAGE=./conformance chooses one package.
#
# The first run installs Kafka from Maven Central into the user's cache. Without a JDK 17 or later,
# or without Maven, the script skips. With CI=true it then fails.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

missing() {
	if [ "${CI:-}" = true ]; then
		echo "CI is set, and the tests with Apache Kafka need $1" >&2
		exit 1
	fi
	echo "NOT TESTED: the tests with Apache Kafka need $1"
	exit 0
}
[[ $(javac -version 2>&1) =~ javac\ ([0-9]+) ]] || missing 'a JDK 17 or later, and there is no javac'
[ "${BASH_REMATCH[1]}" -ge 17 ] || missing "a JDK 17 or later, not ${BASH_REMATCH[0]}"
command -v mvn >/dev/null || missing 'Maven, and there is no mvn'

kafka=$(./install.sh kafka)
connectors=$(./install.sh connectors)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$kafka/*" -d "$work" testdata/*.java
# The tests often wait for timers, so more of them run at once than there are processors.
APACHE_CLASSPATH="$work:$kafka/*" APACHE_CONNECTORS="$work:$connectors/*" go test "${PACKAGE:-./...}" -count=1 -parallel 8 -timeout 30m "$@"
