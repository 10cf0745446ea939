package operator

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A history has rounds. In each, every stream gets a new meta, and then records.
const (
	rounds    = 10
	perRound  = 9
	perStream = rounds * perRound
)

var (
	trims = map[uint64]uint64{2: 8, 5: 31} // after these rounds, the records before that one are not needed
	runs  = [][2]uint64{{1, 3}, {4, 7}, {8, rounds}}
)

// hang is the time after which a program or a command counts as hanging.
const hang = 2 * time.Minute

// An ending says how the history has ended.
type ending string

const (
	closed    ending = "closed"
	killed    ending = "killed"
	restarted ending = "restarted" // closed, opened and closed: the newest segment may have no record
)

// A fixture has the files of an owner before the damage.
type fixture struct {
	owner
	ending ending
	files  tree   // with the backup, which lacks the last round
	older  []tree // the files after each earlier round
	truth  state
}

func (f *fixture) String() string { return fmt.Sprintf("%s/%s/%s", f.row, f.name, f.ending) }

// fixturesOf lets the owner write its history, and returns a fixture for each ending.
func fixturesOf(t *testing.T, o owner) (fixtures []*fixture) {
	older, ends := writeHistory(t, o)
	for _, name := range ends[closed].names() {
		if ok, _ := path.Match(o.log+"/", name); ok {
			o.log = path.Dir(name)
		}
	}
	r := newRig(t, o)
	backup := backupOf(r, older[len(older)-1])
	for _, e := range sortedKeys(ends) {
		f := &fixture{owner: o, ending: e, files: ends[e].plus(backup, copyDir, copyDir), older: older}
		f.truth = r.open(f.files, start{})
		require.NoError(t, errors.Join(f.truth.refusal, f.truth.damage, f.truth.wrong), f)
		for _, stream := range o.sequences() {
			for n := trims[5]; n <= perStream; n++ {
				require.NotZero(t, f.truth.records[record{stream, n}], "%v: the LSN of record %d of %q", f, n, stream)
			}
			if o.votes {
				require.EqualValues(t, rounds, f.truth.metas[stream], f)
			}
		}
		fixtures = append(fixtures, f)
	}
	return fixtures
}

// backupOf returns files with a backup of the log.
func backupOf(r *rig, files tree) tree {
	if r.owner.votes && r.owner.streams != nil { // walctl refuses raft groups, but a snapshot of the file system is safe too
		return files.plus(files, r.owner.log, copyDir)
	}
	out := r.walctl(files, "backup", "-log-only", r.owner.log, copyDir)
	require.Zero(r.t, out.exit, out)
	return out.files
}

// writeHistory runs in fake time, so that nothing writes while it copies the files of the running program.
func writeHistory(t *testing.T, o owner) (older []tree, ends map[ending]tree) {
	dir := scratch(t)
	s := start{dir: filepath.Join(dir, dataDir)}
	require.NoError(t, os.MkdirAll(s.dir, 0o700))
	ends = map[ending]tree{}
	o.inFakeTime(t, func(t *testing.T) {
		for _, run := range runs {
			require.NoError(t, o.run(s, func(p program) error {
				for round := run[0]; round <= run[1]; round++ {
					time.Sleep(150 * time.Millisecond) // an idle log notes what is durable
					require.NoError(t, writeRound(p, o, round))
					older = append(older, readTree(t, dir, nil))
				}
				return nil
			}))
		}
		ends[closed] = readTree(t, dir, nil)
		require.NoError(t, o.run(s, func(program) error { return nil }))
		ends[restarted] = readTree(t, dir, nil)
	})
	ends[killed] = older[rounds-1]
	older = older[:rounds-1]
	if o.row == "journal" { // on ext4 only the journal has the last writes at a kill, but on tmpfs the log has them too
		name := newestSegment(ends[killed], dataDir+"/"+journaled)
		require.True(t, older[len(older)-1].has(name), "the last round has begun %s", name)
		ends[killed] = ends[killed].with(name, older[len(older)-1][name])
	}
	return older, ends
}

// inFakeTime runs f in a bubble of synctest.
func (o owner) inFakeTime(t *testing.T, f func(*testing.T)) {
	if o.row == "pebblewal" { // Pebble keeps channels in a sync.Pool, and a channel must stay on its side of a bubble
		emptyPools()
		defer emptyPools()
	}
	synctest.Test(t, f)
}

func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// writeRound lets the background finish after each call, so that each run of the test has the same segments.
// Those of a set still vary if it reclaims space, since its goroutine does that beside the calls.
func writeRound(p program, o owner, round uint64) error {
	synctest.Wait()
	err := p.setMeta(round)
	for n := (round-1)*perRound + 1; n <= round*perRound; n++ {
		for _, stream := range o.sequences() {
			synctest.Wait()
			err = errors.Join(err, p.add(record{stream, n}))
		}
	}
	synctest.Wait()
	if before, ok := trims[round]; ok {
		err = errors.Join(err, p.trim(before))
		synctest.Wait()
	}
	return err
}

// read starts the owner's program, and returns what it finds.
func (o owner) read(s start) state {
	done := make(chan state, 1)
	go func() {
		found := newState()
		found.renumbered = s.renumbered
		defer func() {
			if p := recover(); p != nil {
				found.wrong = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
			done <- found
		}()
		found.refusal = o.run(s, func(p program) error { return p.read(&found) })
	}()
	select {
	case found := <-done:
		return found
	case <-time.After(hang):
		return state{wrong: errors.New("the program hangs")}
	}
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
