# The scripts in this directory begin with this file. It moves to the root of the checkout.
set -euo pipefail
shopt -s inherit_errexit # also within $(...)
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly module=github.com/tidemark/tidemark
readonly checkout=$PWD

export GOWORK=auto # only the go.work files of the checkout count

step() { printf '== %4ds  %s\n' "$SECONDS" "$*"; }
fail() { printf 'ci: %s\n' "$*" >&2; exit 1; }

# quietly COMMAND... prints the output of the command only if it fails. The output stays in $work/output.
quietly() {
	"$@" >"$work/output" 2>&1 || fail "$* in $PWD:
$(cat "$work/output")"
}

# The directories of all modules, one a line. The core is first.
modules=$(git ls-files -- go.mod '*/go.mod' ':!*/testdata/*' | xargs -n1 dirname | LC_ALL=C sort) || fail 'git lists no module: use a clone'
readonly modules

# set_go_flags sets the flags that the gate and the night have in common, so that both share the compiled core
# and dependencies. With an empty build cache, compiling takes longer than the gate's tests. These flags
# shorten it, and leave the optimization of our own code as it is.
set_go_flags() {
	local large
	export GOFLAGS="${GOFLAGS:-} -count=1 -vet=off" # no cached results, and go vet runs only once
	GOFLAGS+=" '-toolexec=env GOGC=400'"            # a larger heap for the compiler and the linker, but not for the tests
	GOFLAGS+=" -gcflags=all=-dwarf=false"
	for large in github.com/{aws,chromedp,cockroachdb,gogo,grafana,hashicorp,nats-io,prometheus/prometheus,twmb/franz-go/pkg/kgo,urfave} \
		go.opentelemetry.io k8s.io; do
		GOFLAGS+=" '-gcflags=$large/...=-dwarf=false -l'" # no inlining
	done
	export CGO_CFLAGS=-O0 # for the zstd in Pebble
}

# host_at DIR makes a repository in DIR that has HEAD as its branch main. From then on the go command
# takes Tidemark from there, and not from the repository's host.
host_at() {
	git init --quiet --bare --initial-branch main "$1"
	git -C "$1" fetch --quiet --no-tags "$checkout" HEAD:main
	export GOPRIVATE=$module GONOPROXY=$module GONOSUMDB=$module GIT_ALLOW_PROTOCOL=file
	export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$1.insteadOf GIT_CONFIG_VALUE_0=https://$module
}

# published DIR reports whether users can install the module in DIR.
published() { [[ ! $1 =~ (^|/)(bench|fuzz|internal|check)(/|$) ]]; }

# The test command of README.md. walctl's module has the core and two adapters among its dependencies.
readonly readme_test="go test -C cmd/walctl $module/..."

# log_packages lists the packages of the core and of walctl, for a go command in cmd/walctl. The slowest is first.
log_packages() { go list -C cmd/walctl "$module/wal" "$module/..." | grep -v "^$module/adapter/"; }

# need PROGRAM PACKAGE... installs the packages with apt-get on Linux, if the program is missing.
need() {
	if command -v "$1" >/dev/null || [ "$(go env GOOS)" != linux ]; then return; fi
	step "installing ${*:2}, since there is no $1"
	install_packages "${@:2}"
}

# install_packages PACKAGE... waits for its turn, since apt-get fails while another part of the night runs it.
install_packages() {
	local in_turn=(flock --close /var/lib/apt)
	"${in_turn[@]}" apt-get update -qq
	DEBIAN_FRONTEND=noninteractive "${in_turn[@]}" apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# need_goreleaser puts GoReleaser and bsdtar into the PATH. It installs them into the user's cache, and waits if another part does so.
need_goreleaser() {
	local tools=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark-goreleaser-2.11.2
	PATH+=:$tools/bin
	mkdir -p "${tools%/*}"
	(
		flock 9
		[ ! -x "$tools/bin/goreleaser" ] || exit 0
		command -v micromamba >/dev/null || fail 'there is no micromamba, which installs GoReleaser'
		micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge goreleaser=2.11.2 libarchive
	) 9>"$tools.lock"
}

# need_test_programs installs the small programs that go test ./... calls, in any published module.
need_test_programs() {
	need "$(go env CC)" gcc libc6-dev # for -race
	need strace strace
	need mkfs.ext4 e2fsprogs
	need curl curl
	need kcat kcat
	need jq jq
	need openssl openssl
	need perl perl
}
