# Where .ci/nightly records its results. Source it after lib.sh.

# night_record prints the directory for HEAD. Commits that differ only in Markdown share it.
night_record() {
	local key
	key=$(git ls-tree -r -z HEAD | grep -zv '\.md$' | git hash-object --stdin)
	echo "$(git rev-parse --absolute-git-dir)/nightly/record-${key:0:12}"
}

# pass_name PART COMMIT prints the name of the file which says that the part has passed. The gate tests
# the pages and the pins, and the part install runs the commands of two pages. So they pass for one commit.
pass_name() {
	case $1 in
	gate | install) echo "$1-${2:0:12}.ok" ;;
	*) echo "$1.ok" ;;
	esac
}
