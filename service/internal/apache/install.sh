#!/usr/bin/env bash
# Prints a directory with the jars of Apache Kafka, for the tests and the benchmarks:
#
#	install.sh kafka|connectors
#
# The argument is a profile of testdata/pom.xml, which has the versions. The first run installs the jars
# from Maven Central into the user's cache, and needs mvn.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

if [[ ! $* =~ ^(kafka|connectors)$ ]]; then
	echo 'usage: install.sh kafka|connectors' >&2
	exit 2
fi
profile=$1
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark-apache/$(cksum <testdata/pom.xml | cut -d' ' -f1)
jars=$cache/$profile

# The directory appears by a rename, so it is complete even if two scripts run at once.
if [ ! -d "$jars" ]; then
	echo "installing Apache Kafka in $jars" >&2
	mkdir -p "$cache"
	work=$(mktemp -d "$cache/work.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" mvn -B -q -f testdata/pom.xml -P "$profile" dependency:copy-dependencies \
		-DoutputDirectory="$work/$profile" -DmarkersDirectory="$work" >&2
	mv "$work/$profile" "$cache" || [ -d "$jars" ]
fi
echo "$jars"
