# Versions and tags of the modules, for .ci/pin, .ci/release and their test. Source it after lib.sh.

# A module that is not published requires its siblings at a placeholder, which must be newer than every
# pin. v0.0.0 is that until the first tag. The first release replaces it with this one.
readonly placeholder=v1.999999.0

# pins DIR prints each pinned sibling of a module, with its version. It fails if there is none.
pins() { published "$1" && grep -oE "$module\S* v[0-9]\S*" "$1/go.mod"; }

# path_of DIR prints the path of the module in a directory, and dir_of PATH does the reverse.
path_of() { if [ "$1" = . ]; then echo "$module"; else echo "$module/$1"; fi; }
dir_of() { if [ "$1" = "$module" ]; then echo .; else echo "${1#"$module"/}"; fi; }

# tag_of DIR VERSION prints the tag of a module's version. That of a nested module begins with its directory.
tag_of() { if [ "$1" = . ]; then echo "$2"; else echo "$1/$2"; fi; }

# release_order prints the directories of the published modules. Each comes after those that it requires.
release_order() {
	local dir required sibling
	for dir in $modules; do
		published "$dir" || continue
		echo "$dir $dir"
		required=$(pins "$dir") || continue
		while read -r sibling _; do
			echo "$(dir_of "$sibling") $dir"
		done <<<"$required"
	done | tsort
}

# highest prints the highest of the versions in its input. For sort, a tilde marks a pre-release.
highest() { sed 's/-/~/' | LC_ALL=C sort -V | sed -n '$s/~/-/; $p'; }

# below A B succeeds if version A is lower than version B.
below() { [ "$(printf '%s\n' "$1" "$2" | highest)" != "$1" ]; }

# last_release DIR [OPTION...] prints the highest tagged version of a module, if any. The options go to git tag.
last_release() {
	git tag --list "${@:2}" -- "$(tag_of "$1" 'v[01].*.*')" | sed 's|.*/||' | highest
}

# host_with_tags DIR is host_at, with the tags in the history of HEAD.
host_with_tags() {
	host_at "$1"
	git for-each-ref --merged HEAD --format '%(refname):%(refname)' refs/tags |
		xargs --no-run-if-empty git -C "$1" fetch --quiet --no-tags "$checkout"
}

# own_cache DIR gives the go command a new module cache. Go never downloads a version twice, so a tag
# that is not final must stay out of the user's cache. That cache still supplies the dependencies.
own_cache() {
	GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
	GOFLAGS="$(go env GOFLAGS) -modcacherw"
	export GOPROXY GOFLAGS GOMODCACHE=$1
}
