package archive

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestRecordsArriveWithinTheIntervalUnderEachPolicy(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncInterval, wal.SyncNone} {
		scenario(t, func(t *testing.T, m *machine) {
			m.write(3)
			pass(time.Second)
			s := m.archiver.Status()
			require.True(t, s.Archived == 3 && s.Behind < 100 && s.Lag <= time.Second && s.Err == nil, "%+v", s)
			m.kill()
			m.disk = m.disk.State().Oldest().Disk()
			m.open()
			require.Equal(t, "a1-a3", m.has(), "the archive has only durable records")
		}, func(m *machine) { m.logOpts.Sync = policy })
	}
}

func TestFollowerUploadsOnlyWhatIsProvedDurable(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(2)
		m.write(3)
		m.ok(m.archiver.Sync(t.Context()))
		require.Equal(t, "a1-a2", m.restores(RestoreOptions{}))
		m.write(100) // a seal proves a segment, which may wait 30 s for its sync
		pass(31 * time.Second)
		archived := m.archiver.Status().Archived
		require.True(t, m.Segments()[len(m.Segments())-1].First-1 <= archived && archived <= m.DurableLSN(), "%d", archived)
	}, beside, func(m *machine) { m.logOpts.Sync = wal.SyncNone })
}

func TestIdleLogCostsOnePutAMinute(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(1)
		pass(2 * time.Second)
		var calls []string
		m.link.set(func(c call, do func() error) error { calls = append(calls, c.method+" "+c.name); return do() })
		pass(2 * time.Minute)
		require.Equal(t, []string{"put HEAD", "put HEAD"}, calls)
	})
}

func TestWaitIsNotFooledByARecordThatHadTheSameLSN(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.link.down()
		m.ok(m.TruncateBack(3))
		m.write(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		m.ok(m.archiver.Wait(ctx, 3))
		err := m.archiver.Wait(ctx, 4)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, errDown)
	})
}

func TestCloseUploadsTheRestAndEndsWaits(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		_, err := m.AppendAsync([]byte("a1"))
		m.ok(err)
		waited := make(chan error)
		go func() { waited <- m.archiver.Wait(t.Context(), 99) }()
		m.ok(m.archiver.Close(t.Context()))
		require.ErrorIs(t, <-waited, wal.ErrClosed)
		require.ErrorIs(t, m.archiver.Close(t.Context()), wal.ErrClosed)
		require.Equal(t, "a1-a1", m.restores(RestoreOptions{}))
	})
}

func TestCloseReturnsWhenItsContextEnds(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		free := make(chan struct{})
		defer close(free)
		m.link.set(func(call, func() error) error { <-free; return errDown })
		m.write(1)
		pass(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, m.archiver.Close(ctx), context.DeadlineExceeded)
	})
}

func TestAwaitArchiveHoldsFromOpen(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.stop()
		m.ok(End(m.Log))
		m.write(202)
		m.kill()
		m.open()
		m.ok(m.TruncateFront(200))
		m.start()
		require.Equal(t, "a1-a202", m.restores(RestoreOptions{First: 1}))
		require.Greater(t, m.Segments()[0].First, wal.LSN(150))
	}, func(m *machine) { m.logOpts.AwaitArchive = true })
}

func TestRecordsThatAreDroppedUnsyncedStillReachTheArchive(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(2)
		m.link.down()
		m.write(200)
		m.ok(m.TruncateSaved(200))
		m.kill()
		m.disk = m.disk.State().Oldest().Disk()
		m.link.up()
		m.open()
		m.start()
		require.Equal(t, "a1-a202", m.restores(RestoreOptions{First: 1}))
	}, func(m *machine) { m.logOpts.Sync = wal.SyncNone })
}

func TestHoldCoversTheRecordsAfterATruncationAtTheBack(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(200)
		m.link.down()
		m.ok(m.TruncateBack(10))
		m.tag = "b"
		m.write(190)
		m.ok(m.TruncateFront(200))
		m.link.up()
		m.ok(m.upload())
		require.Equal(t, "a1-a10 b11-b200", m.restores(RestoreOptions{First: 1}))
	})
}

func TestDamagedGroupIsNotUploaded(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(1)
		m.write(6)
		s := m.Segments()[0]
		flip := func() {
			f, err := m.disk.FS().Open(s.Path, vfs.ReadWrite)
			m.ok(err)
			defer f.Close()
			var b [1]byte
			_, err = f.ReadAt(b[:], s.Size-20)
			m.ok(err)
			_, err = f.WriteAt([]byte{b[0] ^ 1}, s.Size-20)
			m.ok(err)
		}
		flip()
		var damage *wal.CorruptError
		require.ErrorAs(t, m.upload(), &damage)
		require.Equal(t, wal.LSN(7), damage.LSN)
		require.Equal(t, "a1-a6", m.restores(RestoreOptions{}))
		flip()
		m.ok(m.upload())
		require.Equal(t, "a1-a7", m.restores(RestoreOptions{}))
	})
}

func TestArchiveOfAnotherLogIsLeftAlone(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(2)
		b := newMachine(t, a.link.bucket, "b")
		b.opts.NewTimeline = 2
		b.open()
		b.start()
		require.ErrorIs(t, b.upload(), ErrDiverged)
		a.save(1)
	})
}

func TestOlderCopyNeedsTheNumberOfTheNewTimeline(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(2)
		copyOf := func(tag string, timeline int, from *machine) *machine {
			m := newMachine(t, a.link.bucket, tag)
			m.disk, m.opts.NewTimeline = from.disk.State().Newest().Disk(), timeline
			m.open()
			m.write(1)
			return m
		}
		b, c, d := copyOf("b", 0, a), copyOf("c", 2, a), copyOf("d", 2, a)
		a.save(2)
		b.start()
		require.ErrorContains(t, b.upload(), "NewTimeline to 2")
		c.start()
		c.ok(c.upload())
		d.start()
		require.ErrorIs(t, d.upload(), ErrDiverged)
		require.Equal(t, "a1-a2 c3-c3", a.restores(RestoreOptions{}))
		require.Equal(t, []Cause{CauseStart, CauseTimeline}, a.causes())
	})
}

func TestOlderCopyCannotExplainItsLackByATruncation(t *testing.T) {
	for name, truncate := range map[string]func(*machine){
		"back":  func(m *machine) { m.ok(m.TruncateBack(1)) },
		"reset": func(m *machine) { m.ok(m.Reset(9)) },
		"front": func(m *machine) { m.write(1); m.ok(m.Rotate()); m.write(1); m.ok(m.TruncateFront(4)) },
	} {
		scenario(t, func(t *testing.T, a *machine) {
			a.save(2)
			b := newMachine(t, a.link.bucket, "b")
			b.disk = a.disk.State().Newest().Disk()
			a.save(2)
			b.open()
			truncate(b)
			b.start()
			pass(scale.Pick(t, 10*time.Minute, time.Hour, time.Hour, time.Hour))
			require.Error(t, b.upload(), name)
			require.True(t, name != "back" || b.archiver.Status().Stopped, "its bytes show that it is older")
			a.save(1)
		})
	}
}

func TestWaitFailsForEachRecordThatTheArchiveNeverGot(t *testing.T) {
	for name, lose := range map[string]func(*machine){
		"before the first upload": func(m *machine) { m.write(300); m.ok(m.TruncateFront(300)) },
		"reset":                   func(m *machine) { m.write(30); m.ok(m.Reset(31)) },
		"after a truncation": func(m *machine) {
			m.link.up()
			m.save(400)
			m.link.down()
			m.ok(m.TruncateBack(10))
			m.write(290)
			m.ok(m.TruncateFront(300))
		},
	} {
		scenario(t, func(t *testing.T, m *machine) {
			lose(m)
			m.link.up()
			require.ErrorIs(t, m.archiver.Wait(t.Context(), 20), ErrGap, name)
			require.Equal(t, name != "reset", m.archiver.Status().Gaps == 1, name)
		}, func(m *machine) { m.opts.MaxHeld = 1; m.link.down() })
	}
}

func TestFollowerMovesTheFirstLSNOnlyWithTheRecordsThatAllowIt(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.write(1) // an engine's note that it no longer needs 1 to 3
		m.ok(m.TruncateFront(4))
		m.ok(m.archiver.upload(t.Context(), true, nil)) // Sync would wait for the proof
		require.Equal(t, "a1-a5", m.restores(RestoreOptions{}))
		m.ok(m.Sync())
		m.write(1)
		m.ok(m.TruncateFront(5))
		m.ok(m.archiver.upload(t.Context(), true, nil))
		require.Equal(t, "a4-a6", m.restores(RestoreOptions{}))
	}, beside, func(m *machine) { m.logOpts.Sync = wal.SyncNone })
}

func TestFirstUploadOfAnOldLogIsAPointOnlyOnceItIsWhole(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.stop()
		m.ok(End(m.Log))
		m.write(300)
		m.ok(m.TruncateFront(200))
		puts := 0
		m.link.set(func(c call, do func() error) error {
			if c.method == "put" && c.name != headName {
				if puts++; puts > 2*commitEvery {
					return errDown
				}
			}
			return do()
		})
		m.start()
		require.Zero(t, m.archiver.Status().Archived)
		require.ErrorContains(t, m.refuses(RestoreOptions{}), "the first upload has not finished. Piece 16 has")
		require.NotEmpty(t, m.restores(RestoreOptions{Piece: 16}))
		m.link.up()
		m.ok(m.upload())
		require.Equal(t, "a200-a300", m.restores(RestoreOptions{}))
	}, func(m *machine) { m.link.down() })
}

func TestFailedLogUploadsItsDurableRecords(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		scenario(t, func(t *testing.T, m *machine) {
			m.write(5)
			m.ok(m.Sync())
			m.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }, Sticky: true})
			_, _ = m.Append([]byte("a6"))
			require.ErrorIs(t, errors.Join(m.Sync(), m.Err()), wal.ErrFailed)
			m.ok(m.upload())
			require.Equal(t, "a1-a5", m.restores(RestoreOptions{}))
		}, func(m *machine) { m.logOpts.Sync = policy })
	}
}

func TestRestoredCopyDoesNotDisturbAWriterThatHasGoneOn(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(2)
		b, _, err := a.restore("b", RestoreOptions{})
		a.ok(err)
		a.save(1)
		b.start()
		require.ErrorIs(t, b.upload(), ErrDiverged)
		a.save(1)
	})
}

// syncBesideReclaims returns the result of a first Sync. Meanwhile the log drops all its records every 100 ms, and gets a new
// one after each pause.
func (m *machine) syncBesideReclaims(pause time.Duration) error {
	m.stop()
	m.link = &link{bucket: newBucket()}
	ctx, cancel := context.WithCancel(m.t.Context())
	var program sync.WaitGroup
	defer program.Wait()
	defer cancel()
	m.write(1)
	program.Go(func() {
		for ctx.Err() == nil {
			m.ok(errors.Join(m.TruncateFront(m.LastLSN()+1), m.Reclaim(m.t.Context())))
			for range 100 * time.Millisecond / pause {
				m.write(1)
				time.Sleep(pause)
			}
		}
	})
	synctest.Wait()
	m.start()
	return m.archiver.Sync(m.t.Context())
}

func TestFollowerGetsAPointBesideAProgramThatReclaims(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.ok(m.syncBesideReclaims(25 * time.Millisecond))
		require.Zero(t, m.archiver.Status().Gaps)
		require.Regexp(t, "^a2-", m.restores(RestoreOptions{}))
	}, beside)
}

func TestFollowerSaysWhyItGetsNoPoint(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		require.ErrorContains(t, m.syncBesideReclaims(100*time.Millisecond), "Let that program call archive.Start")
	}, beside)
	scenario(t, func(t *testing.T, m *machine) {
		m.churn()
		m.write(1)
		require.ErrorContains(t, m.archiver.Sync(t.Context()), "call Sync")
		m.ok(m.upload())
	}, beside, func(m *machine) { m.logOpts.Sync = wal.SyncNone })
}

func TestFollowerDoesNotTakeThePlaceOfTheProgram(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		follow := func() error {
			view, err := wal.Open(logDir, &wal.Options{FS: m.disk.FS(), ReadOnly: true})
			m.ok(err)
			defer view.Close()
			a, err := Start(view, m.link, &Options{Logger: slog.New(slog.DiscardHandler)})
			m.ok(err)
			return a.Close(t.Context())
		}
		m.save(1)
		pass(time.Hour)
		require.ErrorContains(t, follow(), "another writer is at work")
		m.ok(m.archiver.Close(t.Context()))
		m.ok(follow())
		m.start()
		m.save(1)
		m.stop()
		pass(90 * time.Second)
		m.ok(follow())
	})
}

func TestRetentionFreesAFullStore(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(300)
		m.snapshot()
		m.ok(m.upload())
		most := len(m.link.names(""))
		m.link.set(func(c call, do func() error) error {
			if c.method == "put" && c.name != headName && len(m.link.names("")) >= most {
				return errDown
			}
			return do()
		})
		m.write(1)
		require.ErrorIs(t, m.upload(), errDown)
		pass(2 * time.Minute)
		require.Equal(t, wal.LSN(301), m.archiver.Status().Archived)
	}, func(m *machine) { m.opts.Keep = time.Minute })
}

// careless is a store that ignores some conditions of a put.
type careless struct {
	*bucket
	ignores func(replaces string) bool
}

func (s careless) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	if s.ignores(replaces) {
		_, replaces, _ = s.Get(ctx, name, 0, nil)
	}
	return s.bucket.Put(ctx, name, data, replaces)
}

func TestStoreThatIgnoresAConditionIsRefused(t *testing.T) {
	for _, creates := range []bool{true, false} {
		scenario(t, func(t *testing.T, m *machine) {
			m.stop()
			m.ok(End(m.Log))
			a, err := Start(m.Log, careless{newBucket(), func(v string) bool { return (v == "") == creates }}, &Options{Logger: slog.New(slog.DiscardHandler)})
			m.ok(err)
			require.ErrorIs(t, a.Close(t.Context()), errors.ErrUnsupported)
		})
	}
}

func TestArchiveThatHasLostItsHeadIsNotBegunAgain(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(3)
		last := m.archiver.writer.tip.N
		m.ok(m.link.Delete(t.Context(), headName))
		require.ErrorContains(t, m.upload(), "no longer has the object HEAD")
		m.restart()
		require.ErrorIs(t, m.upload(), wal.ErrCorrupt)
		require.ErrorContains(t, m.refuses(RestoreOptions{}), "such as that of "+pieceName(last))
		require.Equal(t, "a1-a3", m.restores(RestoreOptions{Piece: last}))
	})
}

func TestArchiveThatVanishesIsAnErrorUntilItIsBack(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(3)
		objects := m.link.objects
		m.link.objects = map[string][]byte{}
		m.write(1)
		require.ErrorContains(t, m.upload(), "is a disk not mounted")
		m.link.objects = objects
		m.ok(m.upload())
	})
}

func TestSnapshotIsRefusedIfItDoesNotFitTheLog(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		put := func(lsn wal.LSN, r io.Reader) error { return m.archiver.Snapshot(t.Context(), lsn, r) }
		m.write(9)
		require.ErrorIs(t, put(10, strings.NewReader("")), wal.ErrNotFound)
		require.ErrorIs(t, put(9, iotest.ErrReader(errDown)), errDown)
		require.ErrorIs(t, put(9, readerFunc(func() { m.ok(m.TruncateBack(8)); m.write(1) })), wal.ErrRewound)
		m.ok(put(5, strings.NewReader("")))
		require.ErrorIs(t, put(4, strings.NewReader("")), ErrNoPoint)
		m.ok(m.Reset(20))
		require.ErrorIs(t, put(18, strings.NewReader("")), ErrGap)
		require.Zero(t, m.archiver.Status().Snapshot)
		m.ok(put(19, strings.NewReader("")))
		require.Equal(t, wal.LSN(19), m.archiver.Status().Snapshot)
	})
}

// readerFunc is an empty reader that calls the function.
type readerFunc func()

func (f readerFunc) Read([]byte) (int, error) { f(); return 0, io.EOF }

func TestTruncationBelowASnapshotBringsBackTheOneBefore(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		for _, lsn := range []wal.LSN{3, 6} {
			m.write(3)
			m.ok(m.archiver.Snapshot(t.Context(), lsn, strings.NewReader(stateAt(lsn))))
		}
		m.ok(m.TruncateBack(5))
		m.save(3)
		var state string
		m.restores(RestoreOptions{Snapshot: into(&state)})
		require.Equal(t, stateAt(3), state)
	})
}

func TestRetentionKeepsWhatTheOldestKeptSnapshotNeeds(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		var at []time.Time
		for range 6 {
			m.write(100)
			m.snapshot()
			m.save(100)
			m.ok(m.TruncateFront(m.LastLSN() + 1)) // after a snapshot that stays on this machine
			m.ok(m.upload())
			at = append(at, time.Now())
			pass(time.Hour)
		}
		var state string
		require.ErrorIs(t, m.refuses(RestoreOptions{Time: at[2]}), ErrNoPoint)
		require.Equal(t, "a701-a800", m.restores(RestoreOptions{Time: at[3], Snapshot: into(&state)}))
		require.Equal(t, stateAt(700), state)
		require.Len(t, m.link.names(snapshotPrefix), 3*4, "three snapshots")
		require.ErrorIs(t, m.refuses(RestoreOptions{First: 600}), ErrNoPoint)

		m.ok(m.Reset(2000)) // now no new point is of use to the engine
		pass(10 * time.Hour)
		require.Equal(t, "a1101-a1200", m.restores(RestoreOptions{Time: at[5], Snapshot: into(&state)}))
		require.ErrorIs(t, m.refuses(RestoreOptions{Snapshot: into(&state)}), ErrGap)
	}, func(m *machine) { m.opts.Keep, m.opts.Interval = 150*time.Minute, time.Minute })
}

func TestTruncationIntoASegmentThatRetentionHasRemovedIsAccepted(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(2)
		removed := pieceName(m.archiver.writer.tip.Run.Start)
		m.ok(m.TruncateFront(3))
		m.ok(m.Rotate())
		m.save(1)
		pass(3 * time.Second)
		require.NotContains(t, m.link.names(piecePrefix), removed)
		require.Len(t, m.Segments(), 2, "a follower does not make the log drop the first one")

		m.ok(m.TruncateBack(2))
		m.tag = "b"
		m.save(2)
		require.Equal(t, []Cause{CauseStart, CauseTruncation}, m.causes())
		require.Equal(t, "b3-b4", m.restores(RestoreOptions{}))
	}, beside, func(m *machine) { m.opts.Keep = time.Second })
}

func TestWriterThatNeedsAPieceDeletedByItsSuccessorIsFenced(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(2)
		needed := pieceName(a.archiver.writer.tip.N)
		a.ok(a.Rotate())
		a.save(2)
		b, _, err := a.restore("b", RestoreOptions{})
		a.ok(err)
		b.opts.Keep = time.Second
		b.opts.NewTimeline = 2
		b.start()
		b.save(200)
		b.snapshot()
		pass(3 * time.Second)
		require.NotContains(t, a.link.names(piecePrefix), needed)

		a.ok(a.TruncateBack(1)) // the next upload reads that piece before it puts anything
		require.ErrorIs(t, a.upload(), ErrFenced)
	})
}

func TestNoObjectOfAnEncryptedLogHasAPlantedValue(t *testing.T) {
	const planted = "planted value"
	keys := codectest.NewKeys(1)
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: keys.Get})
	require.NoError(t, err)
	scenario(t, func(t *testing.T, m *machine) {
		var b wal.Batch
		b.Add([]byte(planted))
		b.SetMeta([]byte(planted))
		for i := range 300 {
			if i == 150 {
				keys.Set(1, 2)
				m.ok(codec.Reload())
			}
			last, err := m.AppendBatch(&b)
			if m.ok(err); i%50 == 0 {
				m.ok(m.archiver.Snapshot(t.Context(), last, strings.NewReader(planted)))
				m.ok(m.TruncateFront(last))
			}
		}
		m.ok(m.upload())
		for name, data := range m.link.objects {
			require.NotContains(t, string(data), planted, name)
		}
		p, err := Rehearse(t.Context(), m.link, logDir, &RestoreOptions{FS: wal.NewMemFS()})
		require.True(t, err == nil && p.Snapshot == 251, "without a key: %v", err)
		var state string
		require.ErrorIs(t, m.refuses(RestoreOptions{Snapshot: into(&state)}), wal.ErrKey)
		r, _, err := m.restore("b", RestoreOptions{Snapshot: into(&state), Codec: codec})
		m.ok(err)
		require.Equal(t, [2]string{planted, planted}, [2]string{state, string(r.Meta())})

		fsys := wal.NewMemFS()
		_, err = Restore(t.Context(), m.link, logDir, &RestoreOptions{FS: fsys})
		m.ok(err)
		_, err = wal.Open(logDir, &wal.Options{FS: fsys})
		require.ErrorIs(t, err, wal.ErrKey)
	}, func(m *machine) { m.logOpts.Codec = codec })
}

func TestConcurrentAppendsTruncationsAndSnapshotsOnARealDisk(t *testing.T) {
	ctx, store := t.Context(), Dir(t.TempDir())
	l, err := wal.Open(t.TempDir(), &wal.Options{SegmentSize: wal.MinSegmentSize, Sync: wal.SyncNone})
	require.NoError(t, err)
	defer l.Close()
	a, err := Start(l, store, &Options{Interval: time.Millisecond, Keep: time.Millisecond})
	require.NoError(t, err)
	var all sync.WaitGroup
	var snapshots sync.Mutex
	errs := make([]error, 3)
	for i := range errs {
		all.Go(func() {
			for range 100 {
				_, err := l.Append(make([]byte, 100))
				errs[i] = errors.Join(errs[i], err)
			}
			snapshots.Lock()
			defer snapshots.Unlock()
			last := l.LastLSN()
			errs[i] = errors.Join(errs[i], l.TruncateFront(last), a.Wait(ctx, last), a.Snapshot(ctx, last, strings.NewReader("state")))
		})
	}
	all.Wait()
	require.NoError(t, errors.Join(append(errs, a.Close(ctx))...))
	p, err := Rehearse(ctx, store, t.TempDir(), nil)
	require.True(t, err == nil && p.Last == 300 && p.Snapshot == 300, "%+v %v", p, err)
}
