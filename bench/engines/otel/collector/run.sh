#!/usr/bin/env bash
# Builds a collector with the manifest in the manual of adapter/otel, and runs the tests of this directory on it.
#
#	run.sh [-tree] [FLAG OF GO TEST...]
#
# The collector's builder gets HEAD as a user gets it: as module zips from a proxy, and with the pinned core.
# That proxy is a local directory. With -tree the builder takes the files of the checkout instead.
source "$(dirname "${BASH_SOURCE[0]}")/../../../../.ci/lib.sh"
source .ci/versions.sh

readonly manual=$checkout/docs/adapters/otel.md
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# block KEY prints the manual's first block of YAML that begins with the key.
block() {
	awk -v key="$1:" 'found && /^```/ { exit } last == "```yaml" && $0 == key { found = 1 } found; { last = $0 }' "$manual" |
		grep . || fail "$manual has no block of YAML that begins with $1"
}

# manifest VERSION prints the builder's manifest for that version of the extension.
manifest() { block dist | sed -E "s|($module/adapter/otel) \S+|\1 $1|"; }

build_tree() (
	cd "$work"
	{
		manifest v0.0.0
		echo replaces:
		for dir in $modules; do echo "  - $(path_of "$dir") => $checkout/$dir"; done
	} >builder.yaml
	quietly ./builder --config builder.yaml
)

# build_head fills a module cache from git. That cache is then the builder's proxy, and git is no longer allowed.
build_head() (
	commit=$(git rev-parse HEAD)
	host_with_tags "$work/host"
	own_cache "$work/proxy"
	mkdir "$work/user" && cd "$work/user"
	quietly go mod init example.com/user
	quietly go get -t "$module/adapter/otel@$commit"
	quietly go mod download
	version=$(go list -m -f '{{.Version}}' "$module/adapter/otel")

	cd "$work"
	own_cache "$work/cache"
	manifest "$version" >builder.yaml
	GONOPROXY=none GOVCS='*:off' quietly ./builder --config builder.yaml
)

step 'build a collector'
builder=$(grep -m 1 -oE 'go.opentelemetry.io/collector/cmd/builder@v[0-9.]+' "$manual") || fail "$manual names no builder"
GOBIN=$work go install "$builder"
if [ "${1:-}" = -tree ]; then
	shift
	build_tree
else
	build_head
fi
go version -m "$work/otelcol/otelcol" | grep -F -e "$module" -e '=>'

step 'test it'
block extensions >"$work/config.yaml"
go test -C bench/engines ./otel/collector -trimpath -count 1 -v -collector "$work/otelcol/otelcol" -config "$work/config.yaml" "$@"
