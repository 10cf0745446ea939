package waltest_test

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// content has a mark of each write in each field. To apply a record twice changes only List and Sum.
type content struct {
	Keys  map[byte]bool
	Pages map[byte][]bool // one page
	List  []byte
	Sum   int
}

func newContent() content {
	return content{Keys: map[byte]bool{}, Pages: map[byte][]bool{0: make([]bool, 256)}}
}

func (c *content) add(n byte) {
	c.Keys[n] = true
	c.Pages[0][n] = true
	c.List = append(c.List, n)
	c.Sum++
}

// clone shares List, which only grows.
func (c content) clone() content {
	c.Keys = maps.Clone(c.Keys)
	c.Pages = maps.Clone(c.Pages)
	for key, page := range c.Pages {
		c.Pages[key] = slices.Clone(page)
	}
	return c
}

func (c *content) encode(w io.Writer) error { return gob.NewEncoder(w).Encode(c) }

func (c *content) check(h waltest.History) error {
	marks := len(slices.DeleteFunc(slices.Clone(c.Pages[0]), func(set bool) bool { return !set }))
	return errors.Join(h.CheckCount(len(c.Keys)), h.CheckCount(marks), h.CheckCount(len(c.List)), h.CheckCount(c.Sum))
}

type writer = func(io.Writer) error

// ledger is a state whose Snapshot a test chooses.
type ledger struct {
	content
	snapshot func(*ledger) writer

	mu     sync.Mutex
	frozen atomic.Bool // a snapshot shares the content, so Apply copies it first
	spare  content
}

func (l *ledger) Apply(_ wal.LSN, record []byte) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen.Swap(false) {
		l.content = l.clone()
	}
	l.add(record[0])
	return l.Sum
}

func (l *ledger) Snapshot() writer { return l.snapshot(l) }

func (l *ledger) Restore(r io.Reader) error { return gob.NewDecoder(r).Decode(&l.content) }

type ledgerMachine = *machine.Machine[*ledger, int]

func smallLog(fsys wal.FS) wal.Options { return wal.Options{FS: fsys, SegmentSize: 8 << 10} }

func openLedger(name string, snapshot func(*ledger) writer, o machine.Options) (ledgerMachine, error) {
	return machine.Open(name, func() *ledger { return &ledger{content: newContent(), snapshot: snapshot} }, &o)
}

func adder[S, R any](m *machine.Machine[S, R]) func(int) error {
	return func(n int) error {
		_, err := m.Do(context.Background(), []byte{byte(n)})
		return err
	}
}

// ledgerTest is the short test of the manual.
func ledgerTest(snapshot func(*ledger) writer) waltest.Test[ledgerMachine] {
	return waltest.Test[ledgerMachine]{
		Open: func(d *waltest.Disk) (ledgerMachine, error) {
			return openLedger("db", snapshot, machine.Options{Log: smallLog(d.FS())})
		},
		Work: func(m ledgerMachine, w *waltest.Writes) error {
			return errors.Join(w.Do(adder(m)), m.Save(context.Background()), w.Do(adder(m)))
		},
		Check: func(m ledgerMachine, h waltest.History) (err error) {
			viewErr := m.View(func(l *ledger) { err = l.check(h) })
			return errors.Join(viewErr, err)
		},
	}
}

// sharing returns a Snapshot that copies the content, except for what share puts back.
func sharing(share func(frozen, live *content)) func(*ledger) writer {
	return func(l *ledger) writer {
		frozen := l.clone()
		share(&frozen, &l.content)
		return frozen.encode
	}
}

var (
	sharesNothing = sharing(func(_, _ *content) {})
	sharesMap     = sharing(func(frozen, live *content) { frozen.Keys = live.Keys })
)

// piped encodes on another goroutine.
func piped(write writer) writer {
	return func(w io.Writer) error {
		from, to := io.Pipe()
		go func() { to.CloseWithError(write(to)) }()
		_, err := io.Copy(w, from)
		return err
	}
}

func blames(t *testing.T, f waltest.Failure, method string) {
	t.Helper()
	says(t, f.Cause,
		method+" shares memory with the state: a later Apply changes what its function writes.",
		"The same save passes if its function runs at once.",
		"Copy the data in …", "maps.Clone and slices.Clone are shallow…", "The test ends here…")
}

func TestSnapshotThatSharesMemoryIsFoundAndExplained(t *testing.T) {
	for bug, snapshot := range map[string]func(*ledger) writer{
		"a map":          sharesMap,
		"a slice":        sharing(func(frozen, live *content) { frozen.Pages[0] = live.Pages[0] }),
		"a shallow copy": sharing(func(frozen, live *content) { frozen.Pages = maps.Clone(live.Pages) }),
		"the receiver":   func(l *ledger) writer { return l.encode },
		"a goroutine":    func(l *ledger) writer { return piped(sharesMap(l)) },
		"a late copy under a lock": func(l *ledger) writer {
			return func(w io.Writer) error {
				l.mu.Lock()
				defer l.mu.Unlock()
				return l.encode(w)
			}
		},
		"only a state with records": func(l *ledger) writer {
			if l.Sum == 0 {
				return sharesNothing(l)
			}
			return sharesMap(l)
		},
		"a panic": func(l *ledger) writer {
			frozen := l.clone()
			return func(w io.Writer) error {
				frozen.List = make([]byte, frozen.Sum)
				copy(frozen.List[:len(l.List)], l.List) // out of range once the list has grown
				return frozen.encode(w)
			}
		},
	} {
		t.Run(bug, func(t *testing.T) {
			test := ledgerTest(snapshot)
			f := only(t, test)
			blames(t, f, "Snapshot of *waltest_test.ledger")

			test.Replay = save(t, f)
			require.Equal(t, f.Cause, only(t, test).Cause)
		})
	}
}

func TestSnapshotPassesOnceItObeysTheReport(t *testing.T) {
	shallow := func(l *ledger) content {
		return content{maps.Clone(l.Keys), maps.Clone(l.Pages), slices.Clone(l.List), l.Sum}
	}
	f := only(t, ledgerTest(func(l *ledger) writer {
		frozen := shallow(l)
		return frozen.encode
	}))
	require.Contains(t, f.Cause, "also copy each slice, map or pointer's target in them that Apply changes")

	obeys := ledgerTest(func(l *ledger) writer {
		frozen := shallow(l)
		frozen.Pages[0] = slices.Clone(frozen.Pages[0])
		return frozen.encode
	})
	obeys.Sample = 2 // of two batches
	require.Empty(t, explore(t, obeys).Failures)
	obeys.Replay = save(t, f)
	require.Empty(t, explore(t, obeys).Failures)
}

func TestCorrectSnapshotsPass(t *testing.T) {
	var open atomic.Int32 // snapshots whose function has not run
	for kind, snapshot := range map[string]func(*ledger) writer{
		"a list that only grows": sharesNothing,
		"a goroutine":            func(l *ledger) writer { return piped(sharesNothing(l)) },
		"copy on write": func(l *ledger) writer {
			l.frozen.Store(true)
			shared := l.content
			return shared.encode
		},
		"a lock until it is written": func(l *ledger) writer {
			l.mu.Lock()
			return func(w io.Writer) error {
				defer l.mu.Unlock()
				return l.encode(w)
			}
		},
		"a buffer for one save at a time": func(l *ledger) writer {
			open.Add(1)
			l.spare = l.clone()
			return func(w io.Writer) error {
				if open.Add(-1) != 0 {
					t.Error("two saves overlap, or a function ran twice")
				}
				defer func() { l.spare = content{} }()
				return l.spare.encode(w)
			}
		},
	} {
		t.Run(kind, func(t *testing.T) {
			test := ledgerTest(snapshot)
			test.Sample = 2 // of two batches
			require.Empty(t, explore(t, test).Failures)
			synctest.Test(t, func(t *testing.T) { require.Empty(t, explore(t, test).Failures) })
			require.Zero(t, open.Load())
		})
	}
}

func TestEngineWhoseTestExpectsNoExtraSavePasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		defer close(gate)
		test := ledgerTest(func(l *ledger) writer {
			l.spare.Sum++ // counts the saves
			write, isFirst := sharesNothing(l), l.spare.Sum == 1
			return func(w io.Writer) error {
				if !isFirst {
					<-gate
				}
				return write(w)
			}
		})
		test.Sample = 2
		report := explore(t, test)
		require.Empty(t, report.Failures)
		require.NotZero(t, report.Cuts)
	})
}

func TestSnapshotWithAnotherBugIsNotBlamedForSharing(t *testing.T) {
	for bug, change := range map[string]func(frozen, live *content){
		"it lacks a field":     func(frozen, _ *content) { frozen.Sum = 0 },
		"it changes the state": func(_, live *content) { live.Sum++ },
	} {
		test := ledgerTest(sharing(change))
		test.Sample = 2
		for _, f := range explore(t, test).Failures {
			require.NotContains(t, f.Cause, "shares memory", bug)
		}
	}
}

// A shared map would end the process if the function of a save ran beside Apply.
func TestSharedSnapshotIsNeverWrittenBesideApply(t *testing.T) {
	snapshot := func(l *ledger) writer {
		return func(w io.Writer) error {
			for range 200 {
				if !l.mu.TryLock() {
					t.Error("Apply runs")
					break
				}
				l.mu.Unlock()
				_ = l.encode(io.Discard)
			}
			return l.encode(w)
		}
	}
	test := ledgerTest(snapshot)
	test.Open = func(d *waltest.Disk) (ledgerMachine, error) {
		return openLedger("db", snapshot, machine.Options{Log: smallLog(d.FS()), SaveAfter: 1})
	}
	test.Work = func(m ledgerMachine, w *waltest.Writes) error {
		errs := make([]error, 4)
		var writers sync.WaitGroup
		for i := range errs {
			writers.Go(func() {
				for range 40 {
					errs[i] = errors.Join(errs[i], w.Do(adder(m)))
				}
			})
		}
		writers.Wait()
		return errors.Join(errs...)
	}
	blames(t, only(t, test), "Snapshot of *waltest_test.ledger")
}

// shards are two machines, and the set or the journal below them.
type shards struct {
	machines [2]ledgerMachine
	below    io.Closer
}

func (s shards) Close() error {
	return errors.Join(s.machines[0].Close(), s.machines[1].Close(), s.below.Close())
}

// shardsTest writes to two machines in turn. Only the second has the snapshot.
func shardsTest(snapshot func(*ledger) writer, below func(wal.FS) (io.Closer, machine.Options, error)) waltest.Test[shards] {
	return waltest.Test[shards]{
		Open: func(d *waltest.Disk) (s shards, err error) {
			var o machine.Options
			s.below, o, err = below(d.FS())
			if err == nil {
				s.machines[0], err = openLedger("db/good", sharesNothing, o)
			}
			if err == nil {
				s.machines[1], err = openLedger("db/tried", snapshot, o)
			}
			return s, err
		},
		Work: func(s shards, w *waltest.Writes) error {
			return errors.Join(w.Do(adder(s.machines[0])), w.Do(adder(s.machines[1])))
		},
		Check: func(s shards, h waltest.History) (err error) {
			keys := 0
			for _, m := range s.machines {
				err = errors.Join(err, m.View(func(l *ledger) { keys += len(l.Keys) }))
			}
			return errors.Join(err, h.CheckCount(keys))
		},
		Sample: 2,
	}
}

func TestSharingIsFoundInOneOfSeveralMachines(t *testing.T) {
	for name, below := range map[string]func(wal.FS) (io.Closer, machine.Options, error){
		"set": func(fsys wal.FS) (io.Closer, machine.Options, error) {
			set, err := streams.Open("db", &streams.Options{Log: smallLog(fsys)})
			return set, machine.Options{Set: set}, err
		},
		"journal": func(fsys wal.FS) (io.Closer, machine.Options, error) {
			j, err := journal.Open("db", &journal.Options{FS: fsys})
			if err != nil {
				return nil, machine.Options{}, err
			}
			return j, machine.Options{Log: smallLog(j.FS())}, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := only(t, shardsTest(sharesMap, below))
			blames(t, f, "Snapshot of *waltest_test.ledger")
			require.Contains(t, f.When, `"db/tried"`)
			require.Empty(t, explore(t, shardsTest(sharesNothing, below)).Failures)
		})
	}
}

// filed is a store that keeps its content in one file.
type filed struct {
	content
	on     files.FS
	freeze func(*content) *content
}

func (f *filed) Load() (saved wal.LSN, err error) {
	file, err := f.on.Open("content")
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	in := gob.NewDecoder(file)
	err = errors.Join(in.Decode(&saved), in.Decode(&f.content), file.Close())
	return saved, err
}

func (f *filed) Apply(_ wal.LSN, record []byte) (int, error) {
	f.add(record[0])
	return f.Sum, nil
}

func (f *filed) Save(lsn wal.LSN) func() error {
	frozen := f.freeze(&f.content)
	return func() error {
		return files.Replace(f.on, "content", 0o600, func(w io.Writer) error {
			out := gob.NewEncoder(w)
			return errors.Join(out.Encode(lsn), out.Encode(frozen))
		})
	}
}

type filedMachine = *machine.Machine[*filed, int]

func filedTest(freeze func(*content) *content) waltest.Test[filedMachine] {
	return waltest.Test[filedMachine]{
		Open: func(d *waltest.Disk) (filedMachine, error) {
			return machine.OpenStore("db", &filed{newContent(), d, freeze}, &machine.Options{Log: smallLog(d.FS())})
		},
		Work: func(m filedMachine, w *waltest.Writes) error {
			return errors.Join(w.Do(adder(m)), m.Save(context.Background()), w.Do(adder(m)))
		},
		Check: func(m filedMachine, h waltest.History) (err error) {
			viewErr := m.View(func(f *filed) { err = f.check(h) })
			return errors.Join(viewErr, err)
		},
		Sample: 2,
	}
}

func keepLive(live *content) *content { return live }

func copyLive(live *content) *content {
	frozen := live.clone()
	return &frozen
}

func TestStoreThatFlushesLaterRecordsIsFound(t *testing.T) {
	blames(t, only(t, filedTest(keepLive)), "Save of *waltest_test.filed")
	require.Empty(t, explore(t, filedTest(copyLive)).Failures)
}

// toggle is a state in which each second record undoes the one before. It shares its map only while that has a key.
type toggle struct{ On map[bool]bool }

func (s *toggle) Apply(wal.LSN, []byte) bool {
	s.On[true] = !s.On[true]
	return s.On[true]
}

func (s *toggle) Snapshot() writer {
	frozen := toggle{s.On}
	if len(s.On) == 0 {
		frozen.On = map[bool]bool{}
	}
	return func(w io.Writer) error { return gob.NewEncoder(w).Encode(frozen) }
}

func (s *toggle) Restore(r io.Reader) error { return gob.NewDecoder(r).Decode(s) }

func TestSharingIsFoundIfTheWorkUndoesItsWrite(t *testing.T) {
	type engine = *machine.Machine[*toggle, bool]
	f := only(t, waltest.Test[engine]{
		Open: func(d *waltest.Disk) (engine, error) {
			return machine.Open("db", func() *toggle { return &toggle{map[bool]bool{}} }, &machine.Options{Log: smallLog(d.FS())})
		},
		Work: func(m engine, w *waltest.Writes) error {
			return errors.Join(w.Do(adder(m)), m.Save(context.Background()), w.Do(adder(m)))
		},
		Check: func(m engine, h waltest.History) (err error) {
			viewErr := m.View(func(s *toggle) {
				if len(h.Unsure) == 0 && s.On[true] != (len(h.Acked) == 1) {
					err = fmt.Errorf("it is %v after %d writes", s.On[true], len(h.Acked))
				}
			})
			return errors.Join(viewErr, err)
		},
	})
	blames(t, f, "Snapshot of *waltest_test.toggle")
}
