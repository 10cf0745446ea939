package main

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// The test in bench/engines/operator obeys the advice for each damage, with the real adapters. These have the right
// values of single cases.

var printedLoss = regexp.MustCompile(`walctl (repair -accept-.*)`)

// choices returns what repair lists for the log, by the steps.
func choices(t *testing.T, fsys vfs.FS, dir string, flags ...string) (list []verify.Choice) {
	t.Helper()
	for line := range strings.Lines(walctl(fsys, "", append([]string{"repair", "-json", "-search", "0", dir}, flags...)...).out) {
		var c verify.Choice
		require.NoError(t, json.Unmarshal([]byte(line), &c), line)
		if c.Step != "" {
			list = append(list, c)
		}
	}
	return list
}

func stepsOf(list []verify.Choice) (steps string) {
	for _, c := range list {
		steps += " " + string(c.Step)
	}
	return strings.TrimSpace(steps)
}

// take runs the command of a choice, and returns the choice as repair prints it.
func take(t *testing.T, fsys vfs.FS, c verify.Choice) string {
	t.Helper()
	r := walctl(fsys, "", append(c.Command[1:], "-search", "0")...)
	require.Contains(t, r.out, "done: ", r.errors)
	endsAsVerify(t, fsys, c.Command[len(c.Command)-1], r)
	return choiceLine{Choice: c}.String()
}

// endsAsVerify checks that r has the verdict and the exit code of a fresh verify.
func endsAsVerify(t *testing.T, fsys vfs.FS, dir string, r result) {
	t.Helper()
	fresh := walctl(fsys, "", "verify", dir)
	verdict, _, _ := strings.Cut(fresh.out, "\n")
	require.True(t, strings.HasSuffix("\n"+r.out, "\n"+verdict+"\n"), "%s%s", r.out, fresh.out)
	require.Equal(t, fresh.exit, r.exit, r.out+r.errors)
}

// choose takes the choice with that step.
func choose(t *testing.T, fsys vfs.FS, dir string, step verify.Step) string {
	t.Helper()
	list := choices(t, fsys, dir)
	at := slices.IndexFunc(list, func(c verify.Choice) bool { return c.Step == step })
	require.GreaterOrEqual(t, at, 0, stepsOf(list))
	return take(t, fsys, list[at])
}

func givesUp(c verify.Choice) bool { return printedLoss.MatchString(strings.Join(c.Command, " ")) }

// obey takes the first choice that gives something up.
func obey(t *testing.T, fsys vfs.FS, dir string) string {
	t.Helper()
	list := choices(t, fsys, dir)
	at := slices.IndexFunc(list, givesUp)
	require.GreaterOrEqual(t, at, 0, stepsOf(list))
	return take(t, fsys, list[at])
}

// voter returns the closed log of a raft node. Its newest segment has the entries "five" and "six", and a vote between them.
func voter(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		setMeta(t, l, "hashiraft/1\nterm 1")
		appendAll(t, l, "one", "two", "three", "four")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "five")
		setMeta(t, l, "hashiraft/1\nterm 2")
		appendAll(t, l, "six")
		require.NoError(t, l.Close())
	})
	return fsys
}

// startNode opens the log as a raft adapter does.
func startNode(fsys vfs.FS, dir string) error {
	l, err := wal.Open(dir, asAdapter(wal.Options{FS: fsys, RefuseRestored: true}))
	if err != nil {
		return err
	}
	return l.Close()
}

func TestAdviceWarnsOfALostVoteAndTheNodeWantsConsent(t *testing.T) {
	fsys := voter(t)
	spoil(t, fsys, "five")
	warnings := obey(t, fsys, dir)
	require.Contains(t, warnings, "lose its newest term and vote")
	require.Contains(t, warnings, "walctl accept")
	require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored)

	answers(t, fsys, "rotate log", exitSound, "")
	answers(t, fsys, "repair log", exitSound, "")
	answers(t, fsys, "verify log", exitSound, "walctl accept")
	require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored, "walctl is not the owner")

	require.NoError(t, open(t, fsys).Close())
	require.NoError(t, startNode(fsys, dir))
}

func TestNoCrashOfARepairLetsANodeForgetItsVote(t *testing.T) {
	fsys := voter(t)
	spoil(t, fsys, "five")
	inStillTime(t, func(t *testing.T) {
		giveUp := func(fsys vfs.FS) { answers(t, fsys, "repair -accept-loss 5-6 -reuse-lsns log", exitSound, "") }
		for call, state := range statesOf(memfs.NewCrashFrom(fsys, 512), giveUp) {
			state.Each(4, uint64(call), func(picks []int) bool {
				image := state.Image(picks)
				require.Error(t, startNode(image, dir), "the node has forgotten its vote after call %d:\n%s", call, state.Describe(picks))
				if l, err := wal.Open(dir, asAdapter(wal.Options{FS: image})); err == nil {
					require.NoError(t, l.Close())
					require.NoError(t, startNode(image, dir), "one consent is enough")
				}
				return true
			})
		}
	})
}

func TestEachKindGetsItsChoicesWithTheSafestFirst(t *testing.T) {
	want := map[string]string{
		"plain":     "from start keep-later reuse-lsns drop-all replace renumber",
		"tidwall":   "from start keep-later reuse-lsns drop-all replace renumber",
		"journal":   "from start reuse-lsns replace",
		"machine":   "from reuse-lsns replace",
		"queue":     "from start rebuild replace",
		"otel":      "from start rebuild replace",
		"etcdraft":  "from rejoin start replace",
		"hashiraft": "from rejoin start reuse-lsns replace",
		"pebblewal": "from start reuse-lsns replace",
	}
	for _, k := range kind.All() {
		about := words.For(k)
		require.Equal(t, k.Grant != 0, about.NoAppend != "" && about.NoTruncate != "", k.ID)
		fsys := logOfKind(t, k, nil)
		spoil(t, fsys, "three")
		if k != kind.Set { // its records are no ops
			assert.Equal(t, want[k.ID], stepsOf(choices(t, fsys, dir)), k.ID)
		}
	}
}

func TestLossThatTheOwnerWouldRefuseIsRefused(t *testing.T) {
	for _, k := range kind.All() {
		if k == kind.Plain || k == kind.Journal {
			continue
		}
		fsys := logOfKind(t, k, nil)
		remove(t, fsys, path(1)) // a log that ends before it has no meta
		before := fsys.Hash()
		require.Equal(t, exitError, walctl(fsys, "", "repair", "-accept-loss", "1-6", "-reuse-lsns", dir).exit, k.ID)
		require.Equal(t, before, fsys.Hash())
		require.NotContains(t, stepsOf(choices(t, fsys, dir)), verify.ReuseLSNs, k.ID)
	}
}

func TestVerifyCallsNoLogSoundThatItsNodeRefuses(t *testing.T) {
	fsys := raftNode(t)
	answers(t, fsys, "verify log", exitSound, "")
	l := open(t, fsys)
	appendAll(t, l, "a line of an older walctl")
	require.NoError(t, l.Close())
	answers(t, fsys, "verify log", exitCorrupt, "the raft node needs the records")
	answers(t, fsys, "repair log", exitCorrupt, "walctl restore -replace")
}

// The segment before it has no seal, and the next file is unused. So only FRONT shows the loss.
func TestLostNewestSegmentIsMissing(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := voter(t)
		l := must(wal.Open(dir, asAdapter(wal.Options{FS: fsys, SegmentSize: 8 << 10, KeepReady: true})))
		appendAll(t, l, "seven")
		require.NoError(t, l.Close())
		require.Contains(t, must(fsys.List(dir)), segment.Name(4))
		remove(t, fsys, path(3))
		answers(t, fsys, "recover log out", exitCorrupt, "missing: the records from LSN 7 on")
		require.Contains(t, obey(t, fsys, dir), "vote")
	})
}

func TestEachImportMarksANode(t *testing.T) {
	fsys := voter(t)
	for _, save := range []string{"export", "export -json", "recover"} {
		for _, flags := range []string{"", "-from 3 ", "-to 5 "} {
			fsys := fsys.Clone()
			answers(t, fsys, save+" log out", exitSound, "")
			answers(t, fsys, "import "+flags+"out new", exitSound, "walctl accept new")
			require.ErrorIs(t, startNode(fsys, "new"), wal.ErrRestored, save, flags)
		}
	}
}

func TestFailedGiveUpLeavesANodeThatACopyCanRepair(t *testing.T) {
	fsys := voter(t)
	answers(t, fsys, "backup log backup", exitSound, "")
	copyDir(t, fsys, "backup", fsys, "copy") // without links
	spoil(t, fsys, "five")
	full := vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.WriteAt {
			return 0, syscall.EFBIG
		}
		return do(int(c.Size))
	})
	answers(t, full, "repair -accept-loss 5-6 -reuse-lsns log", exitError, "")
	answers(t, fsys, "repair -from copy log", exitSound, "sound: nothing is damaged")
	require.NoError(t, startNode(fsys, dir))
}

func TestSetSaysWhatItKeepsAndWhichNameIsLost(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		set := openSetIn(t, fsys, dir)
		appendTo(must(set.Create("orders", 1)), "one", "two")
		require.NoError(t, set.Close())
		set = openSetIn(t, fsys, dir)
		appendTo(must(set.Stream("orders")), "three", "four")
		require.NoError(t, set.Close())
		require.NoError(t, openSetIn(t, fsys, dir).Close())
		write(t, fsys, path(1), nil)

		require.Contains(t, walctl(fsys, "", "repair", dir).out, "Streams without their names: lost+found/1.")
		answers(t, fsys, "repair -accept-lost-changes log", exitCorrupt, `records 3 to 4 in stream "lost+found/1"`)
		verdict := walctl(fsys, "", "verify", dir).out
		require.Contains(t, verdict, "corrupt: the name of 1 stream is lost")
		require.NotContains(t, verdict, "lost anything")

		_, err := streams.Open(dir, &streams.Options{Log: wal.Options{FS: fsys, RefuseRestored: true}})
		require.ErrorIs(t, err, wal.ErrRestored)
	})
}
