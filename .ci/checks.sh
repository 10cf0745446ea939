# The checks of .ci/run that read the source and run no test. $work has the program staticcheck.

readonly staticcheck=honnef.co/go/tools/cmd/staticcheck@v0.8.2
readonly platforms='linux/amd64 linux/arm64 linux/386 darwin/arm64 windows/amd64'
readonly requirements='github.com/cespare/xxhash/v2
github.com/stretchr/testify
golang.org/x/sys'

# Lines up to this commit are exempt from staticcheck in the modules of lint_new, and in files for
# other systems than this one.
readonly exempt=2797597

# lint DIR runs go vet and staticcheck on a module. .ci/pin tidies the modules that have pins.
lint() {
	go vet -C "$1" ./...
	(cd "$1" && "$work/staticcheck" ./...)
	grep -q "$module\S* v0\.0\.0-" "$1/go.mod" || go mod tidy -C "$1" -diff
	check_other_systems "$1"
}

# lint_new DIR runs go vet on a module, and staticcheck on its lines that are not exempt.
lint_new() {
	go vet -C "$1" ./...
	check_new_lines "$1" "$(sources "$1")"
	check_other_systems "$1"
}

# check_other_systems DIR is check_new_lines for the files that this system does not build.
check_other_systems() {
	local system
	for system in darwin windows; do
		GOOS=$system check_new_lines "$1" "$(comm -13 <(sources "$1") <(GOOS=$system sources "$1"))"
	done
}

# sources DIR lists the Go files of a module for GOOS, with its tests.
sources() {
	local each='{{$.Dir}}/{{.}}{{"\n"}}{{end}}'
	go list -C "$1" -e -f "{{range .GoFiles}}$each{{range .TestGoFiles}}$each{{range .XTestGoFiles}}$each" ./... | sort
}

# check_new_lines DIR FILES runs staticcheck on the packages of those files of a module that have
# changed. It fails for a finding in a line that is not exempt.
check_new_lines() (
	cd "$1"
	mapfile -t files <<<"$2"
	if [ -z "$2" ] || git diff --quiet "$exempt" -- "${files[@]}"; then return; fi
	mapfile -t packages < <(git diff --name-only --relative "$exempt" -- "${files[@]}" | xargs -n1 dirname | sort -u)
	findings=$("$work/staticcheck" -fail '' "${packages[@]/#/./}") || fail "staticcheck cannot read $1: $findings"
	status=0
	while IFS=: read -r file line finding; do
		[[ $line =~ ^[0-9]+$ && $(git blame -s -L "$line,$line" "$exempt.." -- "$file") != ^* ]] || continue
		echo "$1/$file:$line:$finding"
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

# check_core_dependencies builds the core for each platform, and vets it in turn. It fails if go.mod has other
# direct requirements than the three, or if the core links another module than xxhash and x/sys.
check_core_dependencies() {
	local found platform n=0
	found=$(go list -m -f '{{if not (or .Main .Indirect)}}{{.Path}}{{end}}' all | sed '/^$/d' | LC_ALL=C sort)
	[ "$found" = "$requirements" ] || fail "the direct requirements in go.mod are
$found
want
$requirements"
	go mod verify
	for platform in $platforms; do
		(
			export GOOS=${platform%/*} GOARCH=${platform#*/} CGO_ENABLED=0
			go build -o /dev/null ./...
			# Vet compiles the tests too, and so takes longest. The platforms take turns.
			[ $((n % turns)) != "$turn" ] || go vet ./...
			found=$(go list -deps -f '{{if not .Standard}}{{.ImportPath}} {{.Module.Path}}{{end}}' ./... |
				awk -v ours="$module" 'NF && $2 != ours && $2 != "github.com/cespare/xxhash/v2" && $2 != "golang.org/x/sys" { print $1 }')
			[ -z "$found" ] || fail "unexpected dependencies on $platform:
$found"
		)
		n=$((n + 1))
	done
}
