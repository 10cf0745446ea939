package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// restoreClaims is all that a restore has said.
type restoreClaims struct {
	series, offsets, groups int

	asOf       time.Time
	exceptsAny bool          // from that time
	beforeAt   time.Duration // the time from asOf to that of --at

	aborted   int // transactions
	abortedAt time.Time

	shortCount int
	short      map[int]shortPartition

	rootOwns bool
	serves   string // the directory in the command that starts the server
}

// shortPartition is a partition in which records may be missing, and why.
type shortPartition struct {
	end uint64

	isOvertaken bool
	isMerged    bool
	undoneFrom  *uint64 // the offset of the first commit that the restore has aborted
}

// whyShort has a group for each reason.
const whyShort = `(a trim, a compaction or a forced promotion came before the next run of the backup)?(?:; )?` +
	`(compaction had merged a transaction that ended only during the backup; if that was a commit, it is partly there, and older values of its keys may be missing)?(?:; )?` +
	`(?:from offset (\d+) on, transactions that were committed before that time are aborted, because the offsets of the groups are older)?`

// parseRestore fails the test for a sentence that it does not know.
func (h *history) parseRestore(text string) restoreClaims {
	c := restoreClaims{short: map[int]shortPartition{}}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		i := slices.IndexFunc(restoreSentences, func(s restoreSentence) bool { return s.pattern.MatchString(line) })
		require.NotEqual(h.t, -1, i, "the restore says an unknown sentence: %s", line)
		restoreSentences[i].note(&c, restoreSentences[i].pattern.FindStringSubmatch(line)[1:])
	}
	return c
}

type restoreSentence struct {
	pattern *regexp.Regexp
	note    func(c *restoreClaims, parts []string)
}

func restoreSays(pattern string, note func(*restoreClaims, []string)) restoreSentence {
	return restoreSentence{regexp.MustCompile("^" + pattern + "$"), note}
}

// digits returns 0 for the empty text.
func digits(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// A time or a duration that does not parse stays zero, which the checks refuse.
var restoreSentences = []restoreSentence{
	restoreSays(`Restored series (\d+) into .+: 1 log with (\d+) offsets?, and (\d+) groups?\.`, func(c *restoreClaims, parts []string) {
		c.series = digits(parts[0])
		c.offsets = digits(parts[1])
		c.groups = digits(parts[2])
	}),
	restoreSays(`(It|Except in the partitions below, it) has the records that were acknowledged before (\S+)\.`, func(c *restoreClaims, parts []string) {
		c.exceptsAny = parts[0] != "It"
		c.asOf, _ = time.Parse(timeLayout, parts[1])
	}),
	restoreSays(`That is (\S+) before the time of --at\. Up to then, the backup has no later point of this server\.`, func(c *restoreClaims, parts []string) {
		c.beforeAt, _ = time.ParseDuration(parts[0])
	}),
	restoreSays(`It has aborted (\d+) transactions? that had no outcome in the backup's run of (\S+)\.`, func(c *restoreClaims, parts []string) {
		c.aborted = digits(parts[0])
		c.abortedAt, _ = time.Parse(timeLayout, parts[1])
	}),
	restoreSays(`In (\d+) partitions?, records may be MISSING:`, func(c *restoreClaims, parts []string) {
		c.shortCount = digits(parts[0])
	}),
	restoreSays(`  Log default(?:, partition (\d+))? ends before offset (\d+): `+whyShort+`\.`, func(c *restoreClaims, parts []string) {
		short := shortPartition{end: uint64(digits(parts[1])), isOvertaken: parts[2] != "", isMerged: parts[3] != ""}
		if parts[4] != "" {
			short.undoneFrom = new(uint64(digits(parts[4])))
		}
		c.short[digits(parts[0])] = short
	}),
	restoreSays(`The files belong to root\. If the server runs as another user, first run: chown -R USER: .+`, func(c *restoreClaims, _ []string) {
		c.rootOwns = true
	}),
	restoreSays(`  tidemark serve --data (.+)`, func(c *restoreClaims, parts []string) { c.serves = parts[0] }),
	restoreSays(`Start the server with this command, and its flags for access: a backup has no tokens and no ACL\.`, func(*restoreClaims, []string) {}),
	restoreSays(`(To found a cluster, add --bootstrap and the flags of a member\.)?`, func(*restoreClaims, []string) {}),
}
