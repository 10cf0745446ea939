package backup_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// scene is a log in the directory "log", on a disk without links.
type scene struct {
	*wal.Log
	t       *testing.T
	disk    *memfs.Crash
	options wal.Options
	before  func(vfs.Call) error // is called before each call of a backup
	written int
}

func play(t *testing.T, name string, do func(s *scene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &scene{t: t, disk: memfs.NewCrash(512), options: wal.Options{SegmentSize: wal.MinSegmentSize}}
			s.open()
			defer func() { _ = s.Close() }()
			do(s)
		})
	})
}

func (s *scene) ok(err error) {
	s.t.Helper()
	require.NoError(s.t, err)
	synctest.Wait()
}

func (s *scene) open() {
	var err error
	s.options.FS = s.disk
	s.Log, err = wal.Open("log", &s.options)
	s.ok(err)
}

// fill appends n records. The first one of a scene is "<1>", the next one "<2>".
func (s *scene) fill(n int) {
	for range n {
		s.written++
		_, err := s.Append(fmt.Appendf(nil, "<%d>     ", s.written))
		s.ok(err)
	}
}

// beside returns a read-only log, whose calls go through s.before.
func (s *scene) beside() *wal.Log {
	l, err := wal.Open("log", &wal.Options{ReadOnly: true, FS: vfs.Wrap(s.disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Link {
			return 0, syscall.EXDEV
		}
		if s.before != nil {
			if err := s.before(c); err != nil {
				return 0, err
			}
		}
		return do(int(c.Size))
	})})
	s.ok(err)
	return l
}

func (s *scene) try(dir string) error {
	l := s.beside()
	defer l.Close()
	_, err := l.Checkpoint(dir)
	return err
}

// backUp makes a backup, which must equal the log.
func (s *scene) backUp(dir string) {
	s.t.Helper()
	require.NoError(s.t, s.try(dir), "the backup of a sound log fails")
	require.Equal(s.t, viewOf(s.t, s.Log), *verified(s.t, s.disk, dir))
}

// fails makes a backup, which must return want and change nothing.
func (s *scene) fails(dir string, want error) {
	s.t.Helper()
	was := filesIn(s.t, s.disk, dir)
	require.ErrorIs(s.t, s.try(dir), want, "the backup must fail")
	require.True(s.t, maps.Equal(was, filesIn(s.t, s.disk, dir)), "the failed backup has changed files")
}

func (s *scene) restore(dir string) {
	s.ok(s.Close())
	put(s.t, s.disk, "log", filesIn(s.t, s.disk, dir))
	s.open()
}

// crash ends the process, leaves the disk as picks says, calls then, and opens the log again.
func (s *scene) crash(picks func(*memfs.State) []int, then func()) {
	state := s.disk.State()
	s.ok(s.Close())
	s.disk = memfs.NewCrashFrom(state.Image(picks(state)), 512)
	then()
	s.open()
}

// damage damages the file in dir that has text.
func (s *scene) damage(dir, text string) {
	s.t.Helper()
	for name, data := range filesIn(s.t, s.disk, dir) {
		if at := strings.Index(data, text); at >= 0 {
			damage(s.t, s.disk, dir+"/"+name, int64(at))
			return
		}
	}
	s.t.Fatalf("no file in %s has %q", dir, text)
}

// dropAll drops all records, and all segments that the log has so far.
func (s *scene) dropAll() {
	s.ok(s.Rotate())
	s.ok(s.TruncateFront(s.LastLSN() + 1))
	s.ok(s.Reclaim(s.t.Context()))
}

func (s *scene) neverSync() {
	s.ok(s.Close())
	s.options.Sync = wal.SyncNone
	s.open()
}

// Each case makes the backup "copy", and then takes some of its records from the log.
func TestLossIsRefused(t *testing.T) {
	restored := func(rotates bool, then func(s *scene)) func(s *scene) {
		return func(s *scene) {
			s.fill(5)
			if rotates {
				s.ok(s.Rotate())
				s.fill(1)
			}
			s.backUp("older")
			s.fill(5)
			s.backUp("copy")
			s.restore("older")
			then(s)
		}
	}
	for name, lose := range map[string]func(s *scene){
		"restored, shorter":                       restored(false, func(s *scene) { s.fill(1) }),
		"restored, longer":                        restored(true, func(s *scene) { s.fill(20) }),
		"restored, truncated":                     restored(false, func(s *scene) { s.fill(20); s.ok(s.TruncateFront(8)) }),
		"restored, and the backup has lost FRONT": restored(false, func(s *scene) { s.ok(s.disk.Remove("copy/FRONT")) }),
		"restored, and a truncation without its segment": restored(false, func(s *scene) {
			s.fill(1)
			s.ok(s.Rotate())
			s.fill(1)
			s.ok(s.TruncateBack(6))
			s.dropAll()
		}),
		"restored after a truncation without its segment": func(s *scene) {
			s.fill(5)
			s.ok(s.Reset(1))
			s.fill(5)
			s.ok(s.Close())
			older := filesIn(s.t, s.disk, "log")
			s.open()
			s.fill(5)
			s.backUp("copy")
			s.ok(s.Close())
			put(s.t, s.disk, "log", older)
			s.open()
			for range 3 {
				s.fill(1)
				s.dropAll()
			}
		},
		"restored to a sealed segment": func(s *scene) {
			s.fill(5)
			_, err := s.Checkpoint("older")
			s.ok(err)
			s.fill(5)
			s.backUp("copy")
			s.restore("older")
		},
		"restored, and reset in a segment that the backup has dropped": func(s *scene) {
			s.fill(1)
			s.backUp("older")
			for range 4 {
				s.fill(1)
				s.ok(s.Rotate())
			}
			s.fill(1)
			s.ok(s.TruncateFront(6))
			s.backUp("copy")
			s.restore("older")
			s.ok(s.Reset(3))
		},
		"restored from a snapshot that has the next segment ready": func(s *scene) {
			s.ok(s.Close())
			s.options.KeepReady = true
			s.open()
			s.fill(5)
			put(s.t, s.disk, "older", filesIn(s.t, s.disk, "log"))
			s.ok(s.Rotate())
			s.fill(5)
			s.backUp("copy")
			s.restore("older")
		},
		"restored to a sealed segment, and an id is skipped": func(s *scene) {
			s.fill(5)
			_, err := s.Checkpoint("older")
			s.ok(err)
			s.fill(5)
			s.backUp("copy")
			empty := filesIn(s.t, s.disk, "log")[segment.Name(2)][:segment.HeaderSize]
			create(s.t, s.disk, segment.Path("older", 2), empty) // as a crash in its first Open leaves it
			s.restore("older")
		},
		"restored, and truncated": restored(false, func(s *scene) { s.fill(1); s.ok(s.TruncateBack(3)) }),
		"only a meta": func(s *scene) {
			s.fill(5)
			s.backUp("older")
			s.setMeta("vote")
			s.backUp("copy")
			s.restore("older")
		},
		"ambiguous tail": func(s *scene) {
			s.fill(5)
			s.backUp("copy")
			s.crash((*memfs.State).Newest, func() { s.damage("log", "<5>") })
		},
		"power loss takes the only segment": func(s *scene) {
			s.neverSync()
			s.fill(5)
			s.backUp("copy")
			s.crash((*memfs.State).Oldest, func() {})
			s.fill(1)
		},
		"power loss takes the newest segment": func(s *scene) {
			s.fill(5)
			s.neverSync()
			s.fill(5)
			s.backUp("copy")
			s.crash((*memfs.State).Oldest, func() {})
			s.fill(1)
		},
		"point-in-time recovery": func(s *scene) {
			s.fill(5)
			s.ok(s.Rotate())
			s.fill(5)
			s.backUp("copy")
			s.ok(s.Close())
			damage(s.t, s.disk, segment.Path("log", 2), segment.HeaderSize)
			s.options.Recovery, s.options.ReuseLSNs = wal.PointInTime, true
			s.open()
		},
	} {
		play(t, name, func(s *scene) {
			lose(s)
			s.fails("copy", fs.ErrExist)
			was := filesIn(s.t, s.disk, "copy")
			_, err := s.Checkpoint("copy")
			require.ErrorIs(s.t, err, fs.ErrExist, "the writer's backup must fail")
			require.True(s.t, maps.Equal(was, filesIn(s.t, s.disk, "copy")))
			s.backUp("new")
		})
	}
}

func TestTruncationIsFollowed(t *testing.T) {
	for name, drop := range map[string]func(s *scene){
		"back in the last segment":          func(s *scene) { s.ok(s.TruncateBack(9)) },
		"back to the end of a segment":      func(s *scene) { s.ok(s.TruncateBack(5)) },
		"back into an older segment":        func(s *scene) { s.ok(s.TruncateBack(2)) },
		"back to no record":                 func(s *scene) { s.ok(s.TruncateBack(0)) },
		"reset to the first LSN":            func(s *scene) { s.ok(s.Reset(1)) },
		"reset to an LSN of the backup":     func(s *scene) { s.ok(s.Reset(7)) },
		"front beyond the backup":           func(s *scene) { s.ok(s.Rotate()); s.fill(2); s.ok(s.TruncateFront(12)) },
		"back, and its segment is dropped":  func(s *scene) { s.ok(s.TruncateBack(2)); s.fill(1); s.dropAll() },
		"reset, and its segment is dropped": func(s *scene) { s.ok(s.Reset(1)); s.fill(1); s.dropAll() },
		"back twice, with restarts between": func(s *scene) {
			s.ok(s.TruncateBack(2))
			for range 2 {
				s.crash((*memfs.State).Oldest, func() {})
				s.fill(1)
				s.dropAll()
			}
			s.fill(2)
			s.ok(s.TruncateBack(5))
		},
		"reset of a restored log": func(s *scene) {
			s.restore("copy")
			s.backUp("copy")
			s.ok(s.Reset(1))
			s.fill(1)
			s.dropAll()
		},
		"back to where a run has ended": func(s *scene) {
			s.crash((*memfs.State).Newest, func() {})
			s.fill(2)
			s.backUp("copy")
			s.ok(s.TruncateBack(10))
		},
		"restore of the backup itself": func(s *scene) { s.restore("copy") },
	} {
		play(t, name, func(s *scene) {
			s.fill(5)
			s.ok(s.Rotate())
			s.fill(5)
			s.backUp("copy")
			drop(s)
			s.fill(2)
			s.ok(s.Close())
			s.open()
			s.backUp("copy")
		})
	}
}

func TestDamageNeverSpreads(t *testing.T) {
	play(t, "in a segment that replaces a copy", func(s *scene) {
		s.fill(5)
		s.backUp("copy")
		s.fill(5)
		s.ok(s.Rotate())
		s.fill(5)
		s.damage("log", "<2>")
		s.fails("copy", wal.ErrCorrupt)
	})
	play(t, "in a linked file", func(s *scene) {
		s.fill(5)
		_, err := s.Checkpoint("copy")
		s.ok(err)
		s.fill(5)
		s.damage("log", "<2>")
		s.fails("copy", wal.ErrCorrupt)
	})
	play(t, "in the backup", func(s *scene) {
		s.fill(5)
		s.ok(s.Rotate())
		s.fill(5)
		s.backUp("copy")
		s.damage("copy", "<2>")
		s.backUp("copy")
	})
	play(t, "in the backup, before a truncation", func(s *scene) {
		s.fill(5)
		s.backUp("copy")
		old := verified(s.t, s.disk, "copy")
		s.damage("copy", "<2>")
		s.ok(s.TruncateBack(3))
		s.before = failing(vfs.Rename, "copy/FRONT.tmp", 1)
		require.ErrorIs(s.t, s.try("copy"), syscall.EIO)
		require.Equal(s.t, old, verified(s.t, s.disk, "copy"))
	})
}

// failing makes call number n of op on path fail. The first one has the number 1.
func failing(op vfs.Op, path string, n int) func(vfs.Call) error {
	return func(c vfs.Call) error {
		if c.Op == op && strings.ReplaceAll(c.Name, `\`, "/") == path {
			if n--; n == 0 {
				return syscall.EIO
			}
		}
		return nil
	}
}

func TestFailedSyncOfTheDirectoryLeavesTheEarlierBackup(t *testing.T) {
	for n := 1; n <= 3; n++ {
		play(t, fmt.Sprint(n), func(s *scene) {
			s.fill(5)
			s.backUp("copy")
			old := verified(s.t, s.disk, "copy")
			s.ok(s.Reset(9))
			s.before = failing(vfs.SyncDir, "copy", n)
			require.ErrorIs(s.t, s.try("copy"), syscall.EIO)
			require.Equal(s.t, old, verified(s.t, s.disk, "copy"), "the failed backup has dropped records")
		})
	}
}

func TestFilesOfAnInterruptedBackupMakeRoom(t *testing.T) {
	play(t, "full", func(s *scene) {
		s.fill(5)
		put(s.t, s.disk, "copy", map[string]string{"0000000000000009.tmp": strings.Repeat("x", 64<<10), "FRONT.tmp.tmp": "x"})
		s.disk.SetLimit(s.disk.Used())
		s.backUp("copy")
		require.Len(s.t, filesIn(s.t, s.disk, "copy"), 2)
	})
}

// states is a sidecar whose name is the meta. The file has its name and a full stop.
var states = wal.Sidecar{
	Named: func(meta []byte) (string, bool) { return string(meta), len(meta) > 0 },
	Is:    func(name string) bool { return strings.HasPrefix(name, "state") },
	Verify: func(name string, r io.Reader) error {
		if data, err := io.ReadAll(r); err != nil || string(data) == name+"." {
			return err
		}
		return wal.ErrCorrupt
	},
}

func (s *scene) setMeta(meta string) {
	var b wal.Batch
	b.SetMeta([]byte(meta))
	_, err := s.AppendBatch(&b)
	s.ok(err)
}

// saveState makes a file, names it in the meta, and removes the one before.
func (s *scene) saveState(name string) {
	older := string(s.Meta())
	create(s.t, s.disk, "log/"+name, name+".")
	s.ok(s.disk.SyncDir("log"))
	s.setMeta(name)
	if older != "" {
		s.ok(s.disk.Remove("log/" + older))
	}
}

func (s *scene) tryWithState() error {
	l := s.beside()
	defer l.Close()
	_, err := l.CheckpointWith("copy", states)
	return err
}

// hasState checks that the backup on disk has the file that its meta names, and returns all states.
func hasState(t *testing.T, disk vfs.FS) []string {
	t.Helper()
	files := filesIn(t, disk, "copy")
	if v := verified(t, disk, "copy"); v != nil {
		require.Equal(t, v.Meta+".", files[v.Meta], "the backup lacks its sidecar")
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool { return !states.Is(name) })
}

func TestSidecar(t *testing.T) {
	play(t, "survives a power loss", func(s *scene) {
		var moments []*memfs.State
		s.before = func(c vfs.Call) error {
			if c.Op.Mutates() {
				moments = append(moments, s.disk.State())
			}
			return nil
		}
		for _, name := range []string{"state 1", "state 2"} {
			s.saveState(name)
			s.ok(s.tryWithState())
			require.Equal(s.t, []string{name}, hasState(s.t, s.disk))
		}
		for i, m := range append(moments, s.disk.State()) {
			m.Each(6, uint64(i), func(picks []int) bool { hasState(s.t, m.Image(picks)); return true })
		}
	})
	play(t, "is all that an interrupted backup has left", func(s *scene) {
		s.saveState("state 2")
		put(s.t, s.disk, "copy", map[string]string{"state 1": "state 1."})
		s.ok(s.tryWithState())
		require.Equal(s.t, []string{"state 2"}, hasState(s.t, s.disk))
	})
	play(t, "is replaced during the writer's backup", func(s *scene) {
		s.saveState("state 1")
		changing := states
		changing.Named = func(meta []byte) (string, bool) {
			if string(meta) == "state 1" {
				s.saveState("state 2")
			}
			return states.Named(meta)
		}
		_, err := s.CheckpointWith("copy", changing)
		require.NoError(s.t, err, "the backup must begin again")
		require.Equal(s.t, []string{"state 2"}, hasState(s.t, s.disk))
	})
	for name, c := range map[string]struct {
		spoil func(s *scene)
		want  error
	}{
		"is damaged":          {func(s *scene) { damage(s.t, s.disk, "log/state 2", 0) }, wal.ErrCorrupt},
		"is missing":          {func(s *scene) { s.ok(s.disk.Remove("log/state 2")) }, wal.ErrCorrupt},
		"is in another place": {func(s *scene) { s.setMeta("state/../../x") }, fs.ErrInvalid},
	} {
		play(t, name, func(s *scene) {
			s.saveState("state 1")
			s.ok(s.tryWithState())
			s.saveState("state 2")
			c.spoil(s)
			err := s.tryWithState()
			require.ErrorIs(s.t, err, c.want, "the backup must fail")
			require.False(s.t, errors.Is(err, fs.ErrNotExist), "that would mean no log")
			require.Equal(s.t, []string{"state 1"}, hasState(s.t, s.disk))
		})
	}
	play(t, "lacks a function", func(s *scene) {
		_, err := s.CheckpointWith("copy", wal.Sidecar{Named: states.Named})
		require.ErrorContains(s.t, err, "needs Named, Is and Verify")
	})
}
