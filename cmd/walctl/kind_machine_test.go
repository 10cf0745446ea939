package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// shout is a state that has its records in upper case. So spoil can tell the snapshot from them.
type shout struct{ text string }

func (s *shout) Apply(_ wal.LSN, record []byte) string {
	s.text += strings.ToUpper(string(record)) + " "
	return s.text
}

func (s *shout) Snapshot() func(io.Writer) error {
	text := s.text
	return func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}
}

func (s *shout) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	s.text = string(text)
	return err
}

func newShout() *shout { return new(shout) }

const (
	beforeBatch  = "FIRST SECOND THIRD "
	wholeMachine = beforeBatch + "FOURTH FIFTH SIXTH "
)

// fillMachine leaves a snapshot of two records in LSN 3 and 4, a record, a batch of two, and a record. With a
// hold, the log keeps the records from that LSN on.
func fillMachine(t *testing.T, name string, o machine.Options, hold wal.LSN) {
	m := must(machine.Open(name, newShout, &o))
	must(m.Do(t.Context(), []byte("first")))
	must(m.Do(t.Context(), []byte("second")))
	if hold != 0 {
		must(m.Log().Hold("test", hold))
	}
	require.NoError(t, m.Save(t.Context()))
	must(m.Do(t.Context(), []byte("third")))
	must(m.DoBatch(t.Context(), []byte("fourth"), []byte("fifth")))
	must(m.Do(t.Context(), []byte("sixth")))
	require.NoError(t, m.Close())
}

func onLog(fsys vfs.FS) machine.Options {
	return machine.Options{Log: wal.Options{FS: fsys, SegmentSize: 64 << 10}}
}

func smallMachine(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	fillMachine(t, dir, onLog(fsys), 0)
	return fsys
}

// shouted returns the state of a machine, or "refused".
func shouted(t *testing.T, name string, o machine.Options) (text string) {
	m, err := machine.Open(name, newShout, &o)
	if err != nil {
		return "refused"
	}
	require.NoError(t, m.View(func(s *shout) { text = s.text }))
	require.NoError(t, m.Close())
	return text
}

func TestEncodedMachineIsCopiedWithoutKeys(t *testing.T) {
	fsys, store := memfs.NewMem(), t.TempDir()
	o := onLog(fsys)
	o.Log.Codec = must(wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: compress.S2()}))
	fillMachine(t, dir, o, 0)
	answers(t, fsys, "stats log", exitSound, "a state machine with a snapshot of LSN 2: 13 B in record 3")
	for _, line := range []string{"verify log", "rotate log", "repair log", "backup log saved", "export log out", "import out new"} {
		answers(t, fsys, line, exitSound, "")
	}
	require.Zero(t, walctl(fsys, "", "archive", dir, store).exit)
	require.Zero(t, walctl(fsys, "", "restore", store, "restored").exit)
	for _, name := range []string{dir, "saved", "new", "restored"} {
		require.Equal(t, wholeMachine, shouted(t, name, o), name)
	}
}

func TestNoCommandTakesAPartOfAMachine(t *testing.T) {
	fsys := smallMachine(t)
	answers(t, fsys, "dump log", exitSound, "a state machine with a snapshot")
	answers(t, fsys, "append log", exitError, "Machine.Do")
	answers(t, fsys, "truncate -n -before 5 log", exitError, "import -to")
	answers(t, fsys, "export log out", exitSound, "")
	answers(t, fsys, "import -renumber out new", exitError, "-keep-to-gap")
	answers(t, fsys, "import -from 4 out new", exitCorrupt, "lacks the records from LSN 3 to 3")
	answers(t, fsys, "import -to 2 out new", exitCorrupt, "the state machine lacks")
	answers(t, fsys, "import -to 6 out new", exitSound, "")
	require.Equal(t, beforeBatch, shouted(t, "new", onLog(fsys)))

	answers(t, fsys, "import -records-only -from 5 out part", exitSound, "")
	for _, line := range []string{"verify part", "repair part", "backup part copy", "export part again"} {
		answers(t, fsys, line, exitCorrupt, "lacks the records from LSN 3 to 4")
	}
	require.Equal(t, "refused", shouted(t, "part", onLog(fsys)))
}

func TestMachineKeepsItsStateBeforeADamagedBatch(t *testing.T) {
	fsys := smallMachine(t)
	spoil(t, fsys, "fifth")
	require.Equal(t, "refused", shouted(t, dir, onLog(fsys)))
	answers(t, fsys, "recover log out", exitCorrupt, "")
	answers(t, fsys, "import out new", exitError, "state before the first gap")
	answers(t, fsys, "import -keep-to-gap out new", exitSound, "archive or a backup, begin a new one")
	answers(t, fsys, "repair log", exitCorrupt, "repair -accept-loss 6-8 -reuse-lsns log")
	answers(t, fsys, "repair -accept-loss 6-8 -drop-all log", exitError, "records that a state machine needs")
	answers(t, fsys, "repair -accept-loss 6-8 -reuse-lsns log", exitSound, "new timeline")
	require.Equal(t, beforeBatch, shouted(t, dir, onLog(fsys)))
	require.Equal(t, beforeBatch, shouted(t, "new", onLog(fsys)))
}

func TestDamagedSnapshotOfAMachineNeedsACopy(t *testing.T) {
	fsys := smallMachine(t)
	require.NoError(t, fsys.Mkdir("copy"))
	for _, name := range must(fsys.List(dir)) {
		write(t, fsys, "copy/"+name, read(t, fsys, dir+"/"+name))
	}
	spoil(t, fsys, "SECOND")
	require.Equal(t, "from replace", stepsOf(choices(t, fsys, dir)))
	answers(t, fsys, "repair -accept-loss 3-8 -reuse-lsns log", exitError, "no record was given up")
	answers(t, fsys, "recover log out", exitCorrupt, "")
	answers(t, fsys, "import -keep-to-gap out new", exitCorrupt, "Restore a backup")
	answers(t, fsys, "repair -from copy log", exitSound, "")
	require.Equal(t, wholeMachine, shouted(t, dir, onLog(fsys)))
}

func TestDamageThatTheSnapshotCoversCostsNothing(t *testing.T) {
	fsys := memfs.NewMem()
	fillMachine(t, dir, onLog(fsys), 2)
	spoil(t, fsys, "second")
	require.Equal(t, "from start keep-later", stepsOf(choices(t, fsys, dir)))
	answers(t, fsys, "recover log out", exitCorrupt, "")
	answers(t, fsys, "import -from 3 out new", exitSound, "")
	require.Contains(t, choose(t, fsys, dir, verify.KeepLater), "nothing: the snapshot covers record 2")
	for _, name := range []string{dir, "new"} {
		require.Equal(t, wholeMachine, shouted(t, name, onLog(fsys)))
	}
}

func TestMachineWithAllItsRecordsGetsOneRemedy(t *testing.T) {
	for _, record := range []string{"FIRST", "fourth"} { // before and after the newest meta
		fsys := smallMachine(t)
		for _, name := range must(fsys.List(dir)) {
			data := read(t, fsys, dir+"/"+name)
			if at := bytes.Index(data, []byte(record)); at >= 0 {
				copy(data[at-64:], "XXXXXXXX") // in the header of its group
				write(t, fsys, dir+"/"+name, data)
			}
		}
		require.Equal(t, "from rebuild", stepsOf(choices(t, fsys, dir)))
		choose(t, fsys, dir, verify.Rebuild)
		require.Equal(t, wholeMachine, shouted(t, dir, onLog(fsys)))
	}
}

// twoMachines returns a set with the machines a and b. spoil finds the records of a.
func twoMachines(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	set := openSetIn(t, fsys, dir)
	fillMachine(t, "a", machine.Options{Set: set}, 0)
	fillMachine(t, "b", machine.Options{Set: set}, 0)
	must(set.Create("plain", 1))
	require.NoError(t, set.Close())
	return fsys
}

func shoutedInSet(t *testing.T, fsys vfs.FS, dir, name string) string {
	set := openSetIn(t, fsys, dir)
	defer set.Close()
	return shouted(t, name, machine.Options{Set: set})
}

func TestMachineOnAStreamKeepsItsStateBeforeADamagedBatch(t *testing.T) {
	fsys := twoMachines(t)
	answers(t, fsys, "stats -stream a log", exitSound, "a state machine with a snapshot of LSN 2")
	spoil(t, fsys, "fifth")
	answers(t, fsys, "recover log out", exitCorrupt, "")
	answers(t, fsys, "import out new", exitSound, "the gaps are filled")
	for _, name := range []string{dir, "new"} {
		require.Equal(t, "refused", shoutedInSet(t, fsys, name, "a"))
		const remedy = "repair -stream a -accept-loss 6-8 -reuse-lsns "
		answers(t, fsys, "repair "+name, exitCorrupt, remedy+name)
		answers(t, fsys, "repair -stream a "+name, exitError, "needs -accept-loss")
		answers(t, fsys, "repair -stream a -accept-loss 7-8 -reuse-lsns "+name, exitError, "would give up 6-8")
		answers(t, fsys, "repair -stream b -accept-loss 6-8 -reuse-lsns "+name, exitError, "has lost nothing")
		answers(t, fsys, "repair -stream plain -accept-loss 6-8 -reuse-lsns "+name, exitError, "has lost nothing")
		require.Contains(t, choose(t, fsys, name, verify.ReuseLSNs), `records 6 to 8 in stream "a"`)
		require.Equal(t, beforeBatch, shoutedInSet(t, fsys, name, "a"))
		require.Equal(t, wholeMachine, shoutedInSet(t, fsys, name, "b"))
	}
}

func TestAcceptedLossOfASetGivesNoPartOfAMachine(t *testing.T) {
	for _, c := range []struct {
		damaged, advice, state string
		exit                   int
	}{
		{"fifth", "-accept-loss 6-8", beforeBatch, exitSound},
		{"SECOND", "walctl restore -replace", "refused", exitError},
	} {
		fsys := twoMachines(t)
		spoil(t, fsys, c.damaged)
		for range 2 { // the first gives the record up, and the second forgets its batch
			set := must(streams.Open(dir, &streams.Options{Log: onLog(fsys).Log, AcceptLoss: true}))
			require.NoError(t, set.Rewrite(t.Context()))
			require.NoError(t, set.Close())
		}
		require.Equal(t, "refused", shoutedInSet(t, fsys, dir, "a"))
		answers(t, fsys, "repair log", exitCorrupt, c.advice)
		answers(t, fsys, "repair -stream a -accept-loss 6-8 -reuse-lsns log", c.exit, "")
		require.Equal(t, c.state, shoutedInSet(t, fsys, dir, "a"))
	}
}

func TestSaveOfAMachineLooksLikeNoGap(t *testing.T) {
	fsys := memfs.NewMem()
	o := onLog(fsys)
	m := must(machine.Open(dir, newShout, &o))
	defer m.Close()
	for at := int64(1); ; at++ { // the machine saves before this call of the file system
		var calls atomic.Int64
		beside := vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if calls.Add(1) == at {
				require.NoError(t, m.Save(t.Context()))
			}
			return do(int(c.Size))
		})
		r := walctl(beside, "", "verify", dir)
		require.NotEqual(t, exitCorrupt, r.exit, "call %d: %s", at, r.out)
		if calls.Load() < at {
			return
		}
	}
}

func TestRestoreWantsASnapshotOnlyBeforeAnAdoption(t *testing.T) {
	fsys, store := memfs.NewMem(), t.TempDir()
	l := open(t, fsys)
	appendAll(t, l, "first", "second")
	a := must(archive.Start(l, archive.Dir(store), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
	require.NoError(t, errors.Join(a.Snapshot(t.Context(), 1, strings.NewReader("FIRST ")), a.Close(t.Context()), l.Close()))
	o := onLog(fsys)
	o.Log.AwaitArchive = true
	o.Adopt = func() (io.Reader, wal.LSN, error) { return strings.NewReader("FIRST "), 1, nil }
	require.Equal(t, "FIRST SECOND ", shouted(t, dir, o))
	succeeds(t, fsys, "archive", dir, store)

	require.Contains(t, withStore(fsys, store, "restore -lsn 2 STORE new"), "or -log-only\nexit 1")
	require.Contains(t, withStore(fsys, store, "restore STORE new"), "a state machine\nexit 0")
	require.Equal(t, "FIRST SECOND ", shouted(t, "new", onLog(fsys)))
	require.Contains(t, withStore(fsys, store, "restore -snapshot file STORE other"), "in the log, so there is no file")
	require.Contains(t, withStore(fsys, store, "restore -lsn 2 -snapshot file STORE old"), "snapshot of LSN 1\nexit 0")
}

func TestKilledSetNamesTheRemedyForADamagedSnapshot(t *testing.T) {
	fsys := memfs.NewMem()
	set := openSetIn(t, fsys, dir)
	defer set.Close()
	fillMachine(t, "a", machine.Options{Set: set}, 0)
	killed := fsys.Clone()
	spoil(t, killed, "SECOND")
	_, err := streams.Open(dir, &streams.Options{Log: onLog(killed).Log})
	require.ErrorIs(t, err, wal.ErrCorrupt)
	require.ErrorContains(t, err, "walctl verify")
	answers(t, killed, "verify log", exitCorrupt, "walctl repair -from COPY ")
}

func TestDropLeavesAWholeStateOfAMachineOrNone(t *testing.T) {
	disk := waltest.New(512)
	require.NoError(t, disk.FS().Mkdir("data"))
	fillMachine(t, "data/log", onLog(disk.FS()), 0)
	j := must(journal.Open("data", &journal.Options{FS: disk.FS(), Sharing: journal.Always}))
	defer j.Close()
	o := onLog(j.FS())
	m := must(machine.Open("data/log", newShout, &o))
	defer m.Close()
	dropLeaves := func(states ...string) {
		for image := range disk.State().Images(scale.Pick(t, 3, 20, 100, 100), 1) {
			after, moved := image.Disk(), memfs.NewMem()
			require.NoError(t, moved.Mkdir(dir))
			for _, file := range must(after.ReadDir("data/log")) {
				write(t, moved, dir+"/"+file.Name(), must(after.ReadFile("data/log/"+file.Name())))
			}
			answers(t, moved, "drop log", exitSound, "gave up")
			if slices.ContainsFunc(choices(t, moved, dir), givesUp) {
				obey(t, moved, dir)
			}
			require.Contains(t, states, shouted(t, dir, onLog(moved)))
		}
	}
	newest := must(m.DoBatch(t.Context(), []byte("seventh"), []byte("eighth")))[1]
	dropLeaves(wholeMachine, newest)
	require.NoError(t, m.Save(t.Context()))
	dropLeaves("refused", newest) // only the journal has the snapshot
}

// lastApplied is a Store that has only its LSN.
type lastApplied struct{ lsn wal.LSN }

func (s *lastApplied) Load() (wal.LSN, error)    { return s.lsn, nil }
func (s *lastApplied) Save(wal.LSN) func() error { return func() error { return nil } }

func (s *lastApplied) Apply(lsn wal.LSN, _ []byte) (wal.LSN, error) {
	s.lsn = lsn
	return lsn, nil
}

// runStore opens a store that has saved up to an LSN, adds records, and returns its last LSN.
func runStore(t *testing.T, name string, o machine.Options, saved wal.LSN, records ...string) wal.LSN {
	store := &lastApplied{saved}
	m := must(machine.OpenStore(name, store, &o))
	for _, record := range records {
		must(m.Do(t.Context(), []byte(record)))
	}
	require.NoError(t, m.Close())
	return store.lsn
}

func TestDamageThatAStoreHasSavedCostsNothing(t *testing.T) {
	for damaged, saved := range map[string]wal.LSN{"first": 1, "second": 2, "third": 3} {
		fsys := memfs.NewMem()
		runStore(t, dir, onLog(fsys), 0, "first", "second", "third")
		spoil(t, fsys, damaged)
		remedy := fmt.Sprintf("import -from %d ", saved+1)
		later := fsys.Clone()
		require.Contains(t, choose(t, later, dir, verify.KeepLater), fmt.Sprintf("has saved all up to LSN %d", saved))
		require.EqualValues(t, 3, runStore(t, dir, onLog(later), saved))
		answers(t, fsys, "recover log out", exitCorrupt, "")
		answers(t, fsys, remedy+"out new", exitSound, "")
		require.EqualValues(t, 3, runStore(t, "new", onLog(fsys), saved))
		answers(t, fsys, fmt.Sprintf("repair -accept-loss %d-3 -reuse-lsns log", saved), exitSound, "")
		require.Equal(t, saved-1, runStore(t, dir, onLog(fsys), 0))
	}
}

func TestDamageThatAStoreOnAStreamHasSavedCostsNothing(t *testing.T) {
	fsys := memfs.NewMem()
	set := openSetIn(t, fsys, dir)
	runStore(t, "a", machine.Options{Set: set}, 0, "first", "second", "third")
	require.NoError(t, set.Close())
	spoil(t, fsys, "second")
	answers(t, fsys, "repair log", exitCorrupt, "2. Try to start the program as it is")
	set = openSetIn(t, fsys, dir)
	defer set.Close()
	require.EqualValues(t, 3, runStore(t, "a", machine.Options{Set: set}, 2))
}
