package operator

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// This file has all that the test knows about walctl's words.

const (
	savedPrefix  = ".repaired-"
	lostAndFound = "lost+found"
)

var (
	placeholders = map[string]string{"COPY": copyDir, "OUT": outFile, "NEW": newDir}
	changesLog   = []string{"repair", "import", "drop"}

	endOfCommand = regexp.MustCompile(`, then |\. |: `)
	badUsage     = regexp.MustCompile(`(?i)flag provided but not defined|unknown (flag|command)|usage:`)
	crash        = regexp.MustCompile(`goroutine \d+ \[`)

	// A line with this condition has the other case after "Otherwise".
	ifSaved = regexp.MustCompile(`(?i)if .*store has saved LSN (\d+)`)
	// The operator does this before NEW takes the log's place.
	verifyNew = regexp.MustCompile(`walctl verify (-keys \S+ )?(NEW|` + newDir + `)`)
	// This consent is a command that the operator runs next.
	acceptLoss = regexp.MustCompile(`walctl (repair (-stream \S+ )?-accept-\S+|drop)`)
	// The set opens after this warning, and the owner of a stream has that error.
	stoppedShard      = regexp.MustCompile(`lack records, so their state machines or raft groups may not open`)
	stoppedShardError = regexp.MustCompile(`^(machine: open shard|etcdraft: open group "\w+"): `)
	// The operator does this by hand.
	copySnapshots = regexp.MustCompile(`copy snapshot-\* from`)

	// These say that no record is lost. Beside a command, they say it only of that command.
	nothingLost = regexp.MustCompile(`(?i)nothing is lost|no (acknowledged )?record is (lost|missing)|has lost (anything|nothing)|` +
		`every record can be read|damage is in dead records`)
	// These say it too, until the operator accepts a loss.
	whole = regexp.MustCompile(`(?m)^(sound:|degraded:|the log is whole)`)
	// This advises a start without a remedy.
	asItIs = regexp.MustCompile(`starts as it is`)
	// This says that only a backup helps.
	restoreBackup = regexp.MustCompile(`(?i)\brestore\b.*\bbackup\b`)

	// An error of the owner has a remedy for a bad sector.
	namesRemedy = regexp.MustCompile(`walctl repair|(?i:\brestore\b.*\bbackup\b|under a new id)`)
	// A set that cannot free space names this remedy, which the operator obeys with acceptAndReclaim.
	reclaimsWithLoss = regexp.MustCompile(`AcceptLoss and call Reclaim`)
	// verify says that the owner does not start, or that this depends on its files outside the log.
	refused   = regexp.MustCompile(`Open (refuses|fails)|program does not open`)
	undecided = regexp.MustCompile(`starts only if it has these records elsewhere`)

	// Warnings. A line that only describes a damage is none.
	finding   = regexp.MustCompile(`(?m)^(missing: |damaged before |(not )?repaired: |` + dataDir + `/\S* at \d+: ).*$`)
	olderVote = regexp.MustCompile(`(?i)\bvote`)
	olderMeta = regexp.MustCompile(`(?i)\bmetas?\b|save may be lost`)
)

// span matches a range of records, as package words of walctl prints it.
const span = `(?:records? (\d+)(?: to (\d+))?|no records)`

// The statements of a loss. The groups of each are the stream, the first LSN and the last one.
var (
	lostSpans = []*regexp.Regexp{
		regexp.MustCompile(`(?:missing:|and with them|may also hide) ()` + span),
		regexp.MustCompile(`lost in stream "(.+?)": ` + span),
		regexp.MustCompile(`^\$ walctl repair (?:-stream (\S+) )?-accept-loss (\d+)-(\d+)`),
	}
	lostFrom = []*regexp.Regexp{
		regexp.MustCompile(`(?:missing:|and with them) ()(?:the records from LSN (\d+) on|all records)()`),
		regexp.MustCompile(`^\$ walctl repair (?:-stream (\S+) )?-accept-loss (\d+)-() `),
		regexp.MustCompile(`^\$ walctl repair ()()().*-drop-all`),
		regexp.MustCompile(`()Items after (\d+) may be lost()`),
	}
	// All other records are lost. The bounds after -accept-loss do not count: the operator has agreed only to its range.
	keptSpans = []*regexp.Regexp{
		regexp.MustCompile(`^` + newDir + `: ()` + span),
		regexp.MustCompile(`[Ss]tream "(.+?)"(?::| has) ` + span),
	}
	// Nothing can tell which records of other logs a damaged journal had.
	lostWithJournal = regexp.MustCompile(`only (a|the|this|that) journal ha`)

	emptyRange = regexp.MustCompile(`(^|\s)0-(0?[\s.,]|0?$)|\brecords? 0\b`)
)

// A command is one that walctl has printed.
type command struct {
	args     []string
	lossless bool // its line says that nothing is lost
}

func (c command) String() string { return "walctl " + strings.Join(c.args, " ") }

// commandsIn returns the commands in a line. A command ends with its last file or directory. Without any, it is only mentioned.
func commandsIn(line string) (commands []command) {
	for _, text := range strings.Split(line, "walctl ")[1:] {
		var args []string
		end := 0
		for _, word := range strings.Fields(endOfCommand.Split(text, 2)[0]) {
			word = strings.TrimRight(word, `.,;"`)
			filled, isPlaceholder := placeholders[word]
			if !isPlaceholder {
				filled = word
			}
			args = append(args, filled)
			if isPlaceholder || word == dataDir || strings.HasPrefix(word, dataDir+"/") || word == newDir && len(args) == 2 {
				end = len(args)
			}
		}
		if end > 0 {
			commands = append(commands, command{args[:end], nothingLost.MatchString(line)})
		}
	}
	return commands
}

// linesFor returns the lines of text that apply if a machine's store has saved that LSN.
func linesFor(text string, saved wal.LSN) []string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if m := ifSaved.FindStringSubmatch(line); m != nil {
			then, otherwise, _ := strings.Cut(line, "Otherwise")
			lines[i] = otherwise
			if lsnOr(m[1], 0) <= saved {
				lines[i] = then
			}
		}
	}
	return lines
}

// saysLost reports whether the line says that the record with this LSN is lost, or may be.
func saysLost(line, stream string, lsn wal.LSN) bool {
	// The stream lostAndFound stands for each nameless one.
	isAbout := func(m []string) bool {
		return m != nil && (m[1] == stream || stream == lostAndFound && strings.HasPrefix(m[1], lostAndFound))
	}
	has := func(m []string) bool { return lsnOr(m[2], 0) <= lsn && lsn <= lsnOr(m[3], lsnOr(m[2], 0)) }
	for _, re := range lostSpans {
		if m := re.FindStringSubmatch(line); isAbout(m) && has(m) {
			return true
		}
	}
	for _, re := range lostFrom {
		if m := re.FindStringSubmatch(line); isAbout(m) && lsnOr(m[2], 0) <= lsn {
			return true
		}
	}
	for _, re := range keptSpans {
		if m := re.FindStringSubmatch(line); isAbout(m) && !has(m) && !strings.HasPrefix(line, "lost in") {
			return true
		}
	}
	return stream == journaled && lostWithJournal.MatchString(line)
}

func lsnOr(digits string, otherwise wal.LSN) wal.LSN {
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return otherwise
	}
	return wal.LSN(n)
}

func TestTheOperatorReadsCommands(t *testing.T) {
	for line, want := range map[string][]string{
		`To end it there: walctl repair -accept-loss 4-9 -reuse-lsns data/log`:    {"walctl repair -accept-loss 4-9 -reuse-lsns data/log"},
		`Nothing is lost. After walctl recover: walctl import -from 7 OUT NEW`:    {"walctl import -from 7 out new"},
		`walctl recover data OUT, then walctl import OUT NEW. Then copy the data`: {"walctl recover data out", "walctl import out new"},
		`Then walctl verify NEW says what is lost, and "walctl repair" helps`:     {"walctl verify new"},
	} {
		var got []string
		for _, c := range commandsIn(line) {
			got = append(got, c.String())
		}
		require.Equal(t, want, got, line)
	}
}

func TestTheOperatorReadsLosses(t *testing.T) {
	const far = math.MaxInt32
	for _, c := range []struct {
		line, stream string
		lost         []wal.LSN
	}{
		{"missing: record 2: data/1.seg at 4096", "", []wal.LSN{2}},
		{"missing: records 2 to 3: data/1.seg at 4096", "a", nil},
		{"missing: the records from LSN 3 on, if there were any", "", []wal.LSN{3, far}},
		{"To end it there: walctl repair -accept-loss 2-3 -reuse-lsns data", "", nil},
		{"$ walctl repair -accept-loss 2-3 -reuse-lsns data", "", []wal.LSN{2, 3}},
		{"$ walctl repair -stream a -accept-loss 3- -reuse-lsns data", "a", []wal.LSN{3, far}},
		{`lost in stream "a": records 1 to 2`, "a", []wal.LSN{1, 2}},
		{`stream "a" has records 2 to 3`, "a", []wal.LSN{1, far}},
		{`stream "a" has records 2 to 3`, "b", nil},
		{`stream "lost+found/1" has records 2 to 3`, "b", nil},
		{`stream "lost+found/1" has records 2 to 3`, lostAndFound, []wal.LSN{1, far}},
		{"new: no records, the next one gets LSN 3", "", []wal.LSN{1, 2, 3, far}},
		{"Any stream may lack records", "a", nil},
	} {
		lost := slices.DeleteFunc([]wal.LSN{1, 2, 3, far}, func(lsn wal.LSN) bool { return !saysLost(c.line, c.stream, lsn) })
		require.ElementsMatch(t, c.lost, lost, c.line)
	}
}
