# Each trial begins with this file, in the guest. A trial is a list of claims, each with the commands that
# prove it. The first command that fails ends the trial. Bash exempts "! COMMAND" and "A && B" from that, so
# write "refused COMMAND", and one command a line.
set -Eeuo pipefail
shopt -s inherit_errexit

claim() {
	claimed=$*
	printf '%4ds  %s: %s\n' "$SECONDS" "$(basename "$0" .sh)" "$*"
}

# explain prints what may help after a failure. A trial can replace it.
explain() { :; }

report_failure() {
	[ "$BASH_SUBSHELL" = 0 ] || return 0
	explain || true
	echo "FAILS in line ${BASH_LINENO[-2]} of $0: ${claimed:-the setup}"
}
trap report_failure ERR

# complain TEXT fails.
complain() {
	echo "$*" >&2
	return 1
}

# same GOT WANT
same() { [ "$1" = "$2" ] || complain "got '$1', want '$2'"; }

# has TEXT PATTERN wants a match for the regular expression.
has() { [[ $1 =~ $2 ]] || complain "want '$2' in: $1"; }

lacks() { [[ ! $1 =~ $2 ]] || complain "want no '$2' in: $1"; }

refused() {
	if "$@"; then complain "$* succeeds"; fi
}

# soon COMMAND... repeats a command until it succeeds. In a function, only the last command counts then.
soon() {
	local end=$((SECONDS + 300)) said
	until said=$("$@" 2>&1); do
		[ "$SECONDS" -lt "$end" ] || complain "$* still fails: $said" || return
		sleep 1
	done
}

# use_programs puts the programs of the checkout into the PATH, without their packages. The share is slow.
use_programs() {
	mkdir -p /opt/programs
	cp -u /share/bin/* /opt/programs
	PATH=/opt/programs:$PATH
}
