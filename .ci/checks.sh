# The checks that read the source and run no test. The caller sets $work to a temporary directory.

readonly staticcheck=honnef.co/go/tools/cmd/staticcheck@v0.8.2
readonly platforms='linux/amd64 linux/arm64 linux/386 darwin/arm64 windows/amd64'
readonly requirements='github.com/cespare/xxhash/v2
github.com/stretchr/testify
golang.org/x/sys'

# prepare_lint installs staticcheck. It also allows a larger heap, since the checkers spend much of their
# time in the collector.
prepare_lint() {
	export GOGC=400 GOMEMLIMIT=3GiB
	GOBIN=$work go install "$staticcheck"
}

check_format() {
	local unformatted
	unformatted=$(git ls-files -z '*.go' | xargs -0 gofmt -l)
	[ -z "$unformatted" ] || fail "gofmt would change:
$unformatted"
}

check_generated_code() {
	need protoc protobuf-compiler libprotobuf-dev
	service/proto/generate.sh
	[ -z "$(git status --porcelain service/gen service/internal/gen)" ] || fail "service/proto/generate.sh changes:
$(git status --short service/gen service/internal/gen)"
}

# lint DIR runs go vet and staticcheck on a module, for this system.
lint() {
	go vet -C "$1" ./...
	(cd "$1" && "$work/staticcheck" ./...)
}

# lint_since COMMIT DIR is lint for the lines of a module that are newer than the commit. It compiles
# only the packages that have such lines.
lint_since() {
	git diff --quiet "$1" -- "$2" || lint_new_lines "$1" "$2" "$(sources "$2")"
}

# lint_other_systems_since COMMIT DIR is lint_since for the files that this system does not build.
# It compiles all that their packages import, once for each system. For a package with the whole server,
# that takes minutes. So such files belong in small packages.
lint_other_systems_since() {
	local system checked
	if git diff --quiet "$1" -- "$2"; then return; fi
	checked=$(sources "$2")
	for system in windows darwin; do # a file of both needs only the first
		on_system $system lint_new_lines "$1" "$2" "$(comm -13 <(echo "$checked") <(GOOS=$system sources "$2"))"
		checked=$(GOOS=$system sources "$2" | sort -u - <(echo "$checked"))
	done
}

# on_system SYSTEM COMMAND... lets the command compile for another system. That code never runs, so it is not optimized.
on_system() { GOOS=$1 GOFLAGS="${GOFLAGS:-} '-gcflags=all=-dwarf=false -N -l'" "${@:2}"; }

# sources DIR lists the Go files of a module for GOOS, with its tests.
sources() {
	local each='{{$.Dir}}/{{.}}{{"\n"}}{{end}}'
	go list -C "$1" -e -f "{{range .GoFiles}}$each{{range .TestGoFiles}}$each{{range .XTestGoFiles}}$each" ./... | sort
}

# changed_since COMMIT FILE... lists those files that have changed since the commit, and were not merely moved.
changed_since() {
	local names=(git diff --name-only --relative)
	comm -23 <("${names[@]}" "$1" -- "${@:2}" | sort) <("${names[@]}" --find-renames=100% --diff-filter=R "$1" | sort)
}

# lint_new_lines COMMIT DIR FILES runs go vet and staticcheck on the packages of those files of a module
# that have changed since the commit. It ignores the findings of staticcheck in older lines.
lint_new_lines() (
	cd "$2"
	[ -n "$3" ] || return 0
	mapfile -t files <<<"$3"
	changed=$(changed_since "$1" "${files[@]}")
	[ -n "$changed" ] || return 0
	mapfile -t packages < <(xargs -n1 dirname <<<"$changed" | sort -u)
	go vet "${packages[@]/#/./}"
	findings=$("$work/staticcheck" -fail '' "${packages[@]/#/./}") || fail "staticcheck cannot read $2: $findings"
	status=0
	while IFS=: read -r file line finding; do
		[[ $line =~ ^[0-9]+$ && $(git blame -s -L "$line,$line" "$1.." -- "$file") != ^* ]] || continue
		echo "$2/$file:$line:$finding"
		status=1
	done <<<"$findings"
	return $status
)

# check_workspace DIR fails if go.work selects another version of a dependency than go.mod requires.
# The checkout would then test and release other code than go install builds.
check_workspace() {
	local required paths raised
	required=$(grep -oE '\S+ v[0-9]\S*' "$1/go.mod" | grep -v "^$module" | sort)
	mapfile -t paths < <(cut -d' ' -f1 <<<"$required")
	raised=$(go list -C "$1" -m "${paths[@]}" | sort | comm -13 <(echo "$required") -)
	[ -z "$raised" ] || fail "another module of $1/go.work raises versions that $1/go.mod requires, to
$raised
Require the same versions in both modules."
}

# check_core_dependencies fails if go.mod has other direct requirements than the three, or if the core
# links another module than xxhash and x/sys on any platform.
check_core_dependencies() {
	local found platform
	found=$(go list -m -f '{{if not (or .Main .Indirect)}}{{.Path}}{{end}}' all | sed '/^$/d' | LC_ALL=C sort)
	[ "$found" = "$requirements" ] || fail "the direct requirements in go.mod are
$found
want
$requirements"
	go mod verify
	go mod tidy -diff
	for platform in $platforms; do
		found=$(GOOS=${platform%/*} GOARCH=${platform#*/} go list -deps -f '{{if not .Standard}}{{.ImportPath}} {{.Module.Path}}{{end}}' ./... |
			awk -v ours="$module" 'NF && $2 != ours && $2 != "github.com/cespare/xxhash/v2" && $2 != "golang.org/x/sys" { print $1 }')
		[ -z "$found" ] || fail "unexpected dependencies on $platform:
$found"
	done
}
