#!/usr/bin/env bash
# Runs the tests in this directory and below it, which use Apache Kafka's own programs:
#
#	service/internal/apache/run.sh [arguments of go test]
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

cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark-apache
mkdir -p "$cache"
work=$(mktemp -d "$cache/work.XXXXXX")
trap 'rm -rf "$work"' EXIT

# The directory appears by a rename, so it is complete even if two scripts run at once.
jars=$cache/$(cksum <testdata/pom.xml | cut -d' ' -f1)
if [ ! -d "$jars" ]; then
	echo "installing Apache Kafka in $jars"
	for profile in kafka connectors; do
		MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" mvn -B -q -f testdata/pom.xml -P $profile dependency:copy-dependencies \
			-DoutputDirectory="$work/${jars##*/}/$profile" -DmarkersDirectory="$work"
	done
	mv "$work/${jars##*/}" "$cache" || [ -d "$jars" ]
fi

javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$jars/kafka/*" -d "$work" testdata/*.java
# The tests often wait for timers, so more of them run at once than there are processors.
APACHE_CLASSPATH="$work:$jars/kafka/*" APACHE_CONNECTORS="$work:$jars/connectors/*" go test ./... -count=1 -parallel 8 "$@"
