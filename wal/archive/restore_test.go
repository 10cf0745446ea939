package archive

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestRestoreToATimeInAnOutageIsAsExactAsTheSegments(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.link.down()
		m.write(3)
		pass(time.Hour)
		m.ok(m.Rotate())
		between := time.Now()
		pass(time.Hour)
		m.link.up()
		m.save(3)
		require.Equal(t, "a1-a3", m.restores(RestoreOptions{Time: between}))
		require.ErrorContains(t, m.refuses(RestoreOptions{Time: between.Add(-2 * time.Hour)}), "the oldest point is piece 1, of 2000-01-01T")
	})
}

func TestRestoreToAnLSNSplitsNoBatch(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.write(1)
		var b wal.Batch
		b.Add([]byte("a2"))
		b.Add([]byte("a3"))
		b.SetMeta([]byte("meta"))
		_, err := m.AppendBatch(&b)
		m.ok(err)
		m.save(1)
		require.ErrorContains(t, m.refuses(RestoreOptions{LSN: 2}), "LSN 2 does not end a batch. LSN 1 and LSN 3 do")
		r, _, err := m.restore("b", RestoreOptions{LSN: 3})
		m.ok(err)
		require.Equal(t, "a1-a3 meta", r.has()+" "+string(r.Meta()))
	})
}

func TestRestoreToAnLSNWorksWithinTheOnlyKeptPoint(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(300)
		m.ok(m.TruncateFront(201))
		pass(time.Minute)
		require.Equal(t, "a201-a250", m.restores(RestoreOptions{LSN: 250}))
		require.ErrorIs(t, m.refuses(RestoreOptions{LSN: 200}), ErrNoPoint)
	}, func(m *machine) { m.opts.Keep = time.Second })
}

func TestTruncationIntoAnOpeningBatchSurvivesRestoreRescueAndCheckpoint(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(3)
		var b wal.Batch
		b.TruncateBack(1)
		b.Add([]byte("b2"))
		b.Add([]byte("b3"))
		_, err := m.AppendBatch(&b)
		m.ok(errors.Join(err, m.TruncateBack(2)))
		m.save(1)
		fsys := wal.NewMemFS()
		_, err = Restore(t.Context(), m.link, logDir, &RestoreOptions{FS: fsys, LSN: 2})
		m.ok(err)
		for p, err := range recovery.Rescue(recovery.Config{FS: fsys, Dir: logDir}) {
			require.True(t, err == nil && p.Kind == recovery.PieceRecord, "%+v %v", p, err)
		}
		view, err := wal.Open(logDir, &wal.Options{FS: fsys, ReadOnly: true})
		m.ok(err)
		_, err = view.Checkpoint("/copy") // copies, and does not link
		m.ok(errors.Join(err, view.Close()))
		l, err := wal.Open("/copy", &wal.Options{FS: fsys})
		m.ok(err)
		defer l.Close()
		require.Equal(t, "a1-a1 b2-b2", (&machine{Log: l, t: t}).has())
	})
}

func TestEachDamagedOrMissingObjectFailsTheRestore(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(20)
		m.ok(m.Rotate())
		m.snapshot()
		m.save(5)
		names := m.link.names("")
		for i, name := range names {
			if name == pieceName(1) { // the log before its first segment, which no later point needs
				continue
			}
			sound := m.link.objects[name]
			flipped := func(at int) []byte { data := bytes.Clone(sound); data[at] ^= 1; return data }
			for _, data := range [][]byte{nil, {}, sound[:len(sound)-1], flipped(0), flipped(70), flipped(len(sound) - 1), m.link.objects[names[(i+1)%len(names)]]} {
				if m.link.objects[name] = data; data == nil {
					delete(m.link.objects, name)
				}
				r, _, err := m.restore("b", RestoreOptions{First: 1, Snapshot: func(_ wal.LSN, r io.Reader) error {
					_, _ = io.Copy(io.Discard, r)
					return nil
				}})
				require.ErrorIs(t, err, wal.ErrCorrupt, name)
				require.ErrorContains(t, err, name)
				_, err = wal.Open(logDir, &wal.Options{FS: r.disk.FS(), MustExist: true})
				require.True(t, errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), "run it again"), "%v", err)
			}
			m.link.objects[name] = sound
		}
	})
}

func TestPieceWithRightChecksumsAndAWrongRecordFailsTheRestore(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(1)
		name := pieceName(m.archiver.writer.tip.N)
		p, body, err := decode[piece](name, m.link.objects[name])
		m.ok(err)
		m.link.objects[name], err = encode(p, append(withRoom(nil), bytes.Replace(body, []byte("a1 "), []byte("b1 "), 1)...))
		m.ok(err)
		require.ErrorIs(t, m.refuses(RestoreOptions{}), wal.ErrCorrupt)
	})
}

func TestObjectOfANewerReleaseIsNoDamage(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.link.objects[headName] = []byte("tidemark-archive/2 {}\n")
		require.ErrorIs(t, m.refuses(RestoreOptions{}), wal.ErrVersion)
		require.ErrorIs(t, m.upload(), wal.ErrVersion)
	})
}

func TestRestoreRefusesADirectoryWithAnyData(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(3)
		restore := func(dir string) error {
			_, err := Restore(t.Context(), m.link, dir, &RestoreOptions{FS: m.disk.FS()})
			return err
		}
		m.ok(writeFile(m.disk.FS(), logDir+"/"+unfinished.Restoring, nil)) // as 1a442383 leaves it if it crashes after FRONT
		require.ErrorIs(t, restore(logDir), fs.ErrExist)
		require.ErrorIs(t, restore("/"), fs.ErrExist)
		require.Equal(t, "a1-a3", m.has())
		_, err := Restore(t.Context(), newBucket(), "/new", &RestoreOptions{FS: m.disk.FS()})
		require.ErrorIs(t, err, fs.ErrNotExist)
	})
}

func TestRehearsalLeavesNoLog(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(100)
		var done, total int64
		p, err := Rehearse(t.Context(), m.link, "/new", &RestoreOptions{FS: m.disk.FS(), Progress: func(d, t int64) { done, total = d, t }})
		m.ok(err)
		require.True(t, p.Last == 100 && done == total && done > 100*100, "%+v %d %d", p, done, total)
		names, err := m.disk.FS().List("/new")
		m.ok(err)
		require.Equal(t, []string{"LOCK"}, names)
	})
}

// checkInterrupted checks a disk on which a restore of want has not succeeded.
func checkInterrupted(m *machine, disk *waltest.Disk, want string) {
	r := newMachine(m.t, m.link.bucket, "")
	r.disk = disk
	if names, _ := disk.FS().List(logDir); len(names) > 1 { // more than LOCK
		if l, err := wal.Open(logDir, &wal.Options{FS: disk.FS()}); err == nil {
			r.Log = l
			require.Equal(m.t, want, r.has())
			return
		}
	}
	_, err := Restore(m.t.Context(), m.link, logDir, &RestoreOptions{FS: disk.FS()})
	m.ok(err)
	r.open()
	require.Equal(m.t, want, r.has())
}

func TestCrashOfARestoreLeavesTheWholeLogOrNone(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(2)
		m.ok(m.Rotate())
		m.save(2)
		disk := waltest.New(4096)
		var states []*waltest.State
		disk.OnChange(func(waltest.Call) { states = append(states, disk.State()) })
		_, err := Restore(t.Context(), m.link, logDir, &RestoreOptions{FS: disk.FS()})
		m.ok(err)
		for _, s := range states {
			for img := range s.Images(8, 1) {
				checkInterrupted(m, img.Disk(), "a1-a4")
			}
		}
		r := newMachine(t, m.link.bucket, "")
		r.disk, r.logOpts.MustExist = disk.State().Oldest().Disk(), true
		r.open()
		require.Equal(t, "a1-a4", r.has())
	})
}

func TestEachCallOfARestoreMayFail(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(2)
		for at := 0; ; at++ {
			disk := waltest.New(4096)
			disk.Fail(waltest.Fault{At: at, Err: syscall.ENOSPC})
			_, err := Restore(t.Context(), m.link, logDir, &RestoreOptions{FS: disk.FS()})
			if disk.Failed() == 0 {
				require.True(t, err == nil && at > 20)
				return
			}
			disk.Heal()
			_, missing := disk.Stat(logDir + "/FRONT")
			require.Equal(t, err != nil, errors.Is(missing, fs.ErrNotExist), "call %d: %v", at, err)
			checkInterrupted(m, disk, "a1-a2")
		}
	})
}

func TestPowerLossOfADirectoryStoreKeepsWhatSyncHasConfirmed(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.stop()
		m.ok(End(m.Log))
		disk := waltest.New(4096)
		a, err := Start(m.Log, dirOn(disk.FS(), "/a/b"), &Options{Interval: time.Hour})
		m.ok(err)
		m.write(1)
		m.ok(a.Sync(t.Context()))
		pass(0)
		var states []*waltest.State
		disk.OnChange(func(waltest.Call) { states = append(states, disk.State()) })
		m.write(1)
		m.ok(a.Close(t.Context()))
		for i, s := range append(states, disk.State()) {
			for img := range s.Images(8, 1) {
				p, err := Rehearse(t.Context(), dirOn(img.Disk().FS(), "/a/b"), logDir, &RestoreOptions{FS: wal.NewMemFS()})
				require.True(t, err == nil && (p.Last == 2 || p.Last == 1 && i < len(states)), "%v\n%v", err, img)
			}
		}
	})
}

// FuzzPiece gives the newest piece any line with right checksums. A restore must end, with an error or
// with a log that opens.
func FuzzPiece(f *testing.F) {
	b := newBucket()
	l, err := wal.Open(logDir, &wal.Options{FS: wal.NewMemFS()})
	require.NoError(f, err)
	a, err := Start(l, b, &Options{Interval: time.Hour})
	require.NoError(f, err)
	for range 2 {
		lsn, err := l.Append([]byte("record"))
		require.NoError(f, errors.Join(err, a.Snapshot(f.Context(), lsn, bytes.NewReader([]byte("state"))), l.Rotate()))
	}
	require.NoError(f, errors.Join(a.Close(f.Context()), l.Close()))
	name := pieceName(a.writer.tip.N)
	first, body, _ := bytes.Cut(b.objects[name], []byte("\n"))
	f.Add(first[len(magic)+2*sumSize:], uint64(0))
	f.Add(first[len(magic)+2*sumSize:], uint64(1))
	f.Fuzz(func(t *testing.T, text []byte, lsn uint64) {
		_, _, _ = decode[head](name, text)
		b.objects[name] = append(firstLine(text, body), body...)
		fsys := wal.NewMemFS()
		if p, err := Restore(t.Context(), b, logDir, &RestoreOptions{FS: fsys, LSN: wal.LSN(lsn), Snapshot: into(new(string))}); err == nil {
			l, err := wal.Open(logDir, &wal.Options{FS: fsys, ReadOnly: true, Recovery: wal.Paranoid})
			if !errors.Is(err, wal.ErrKey) && !errors.Is(err, wal.ErrCodec) && !errors.Is(err, wal.ErrVersion) {
				require.NoError(t, err)
				require.Equal(t, p.Last, l.LastLSN())
				require.NoError(t, l.Close())
			}
		}
	})
}

func TestKeysThatPassARehearsalReadThePoint(t *testing.T) {
	codecOf := func(keys *codectest.Keys) *wal.Codec {
		c, err := wal.NewCodec(wal.CodecOptions{Keys: keys.Get})
		require.NoError(t, err)
		return c
	}
	keys := codectest.NewKeys(1)
	scenario(t, func(t *testing.T, m *machine) {
		rotateKey := func(numbers ...byte) {
			keys.Set(numbers...)
			m.ok(errors.Join(m.logOpts.Codec.Reload(), m.Rotate(), m.upload()))
		}
		m.write(1)
		rotateKey(1, 2)
		m.save(1)
		second := RestoreOptions{Codec: codecOf(codectest.NewKeys(2))}
		require.ErrorIs(t, m.rehearse(second), wal.ErrKey)
		require.ErrorIs(t, m.refuses(second), wal.ErrKey)

		m.ok(errors.Join(m.Rotate(), m.TruncateFront(3), m.upload()))
		rotateKey(2, 3) // only FRONT changes
		m.ok(m.rehearse(RestoreOptions{Codec: codecOf(codectest.NewKeys(3))}))
	}, func(m *machine) { m.logOpts.Codec = codecOf(keys) })
}
