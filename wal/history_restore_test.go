package wal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// restores are the ways to put a backup in the place of a log that nobody writes. between is
// called after each step.
var restores = map[string]func(l *testLog, b backup, between func()){
	"the directory is replaced": func(l *testLog, b backup, between func()) {
		for name := range l.files() {
			require.NoError(l.t, l.fs.Remove(filepath.Join(l.dir, name)))
		}
		between()
		b.create(l, b.names(), between)
	},
	"files are written over": func(l *testLog, b backup, between func()) { // cp, rsync --inplace
		for _, name := range b.names() {
			f, err := l.fs.Open(filepath.Join(l.dir, name), vfs.ReadWrite)
			if errors.Is(err, fs.ErrNotExist) {
				f, err = l.fs.Create(filepath.Join(l.dir, name))
			}
			require.NoError(l.t, err)
			_, err = f.WriteAt([]byte(b[name]), 0)
			require.NoError(l.t, errors.Join(err, f.Truncate(int64(len(b[name]))), f.Close()))
			between()
		}
		b.removeOthers(l)
	},
	"files that differ are replaced": func(l *testLog, b backup, between func()) { // rsync
		for _, name := range b.names() {
			path := filepath.Join(l.dir, name)
			if now, ok := l.files()[name]; ok && now == b[name] {
				continue
			}
			put(l.t, l.fs, path+".new", b[name])
			require.NoError(l.t, l.fs.Rename(path+".new", path))
			between()
		}
		b.removeOthers(l)
	},
	"newest first": func(l *testLog, b backup, between func()) {
		b.removeOthers(l)
		names := b.names()
		slices.Reverse(names)
		for _, name := range names {
			if _, there := l.files()[name]; there {
				require.NoError(l.t, l.fs.Remove(filepath.Join(l.dir, name)))
			}
			b.create(l, []string{name}, between)
		}
	},
}

func (b backup) names() []string { return slices.Sorted(maps.Keys(b)) }

func (b backup) create(l *testLog, names []string, between func()) {
	for _, name := range names {
		put(l.t, l.fs, filepath.Join(l.dir, name), b[name])
		between()
	}
}

func (b backup) removeOthers(l *testLog) {
	for name := range l.files() {
		if _, ok := b[name]; !ok {
			require.NoError(l.t, l.fs.Remove(filepath.Join(l.dir, name)))
		}
	}
}

func alone() {}

// TestReadOnlyLogIsTheOneThatIsThere after another was put in its place. Readers that have passed
// records that it does not have end, and the others go on.
func TestReadOnlyLogIsTheOneThatIsThere(t *testing.T) {
	t.Parallel()
	for how, restore := range restores {
		for what, c := range map[string]struct {
			after func(l *testLog) // the restore
			goOn  bool             // a reader of the backup's records does
		}{
			"restored":                       {func(*testLog) {}, true},
			"restored, as many appended":     {func(l *testLog) { l.openAgain().fill(30) }, true},
			"restored, and more appended":    {func(l *testLog) { l.openAgain().fill(300) }, true},
			"restored, and fewer appended":   {func(l *testLog) { l.openAgain().fill(3) }, true},
			"restored, and truncated":        {func(l *testLog) { l.openAgain().fill(50); l.truncateFront(45) }, false},
			"restored, and reset to the end": {func(l *testLog) { l.openAgain().reset(71); l.fill(5) }, false},
			"made anew": {func(l *testLog) {
				backup{}.removeOthers(l)
				l.openAgain().fill(90)
			}, false},
		} {
			for _, n := range sample(t, 3, []int{0, 1, 2, 3}) {
				mode, live := []RecoveryMode{Strict, PointInTime}[n%2], n/2 == 1
				t.Run(fmt.Sprintf("%s/%s/mode %d, backup of an open log %v", how, what, mode, live), func(t *testing.T) {
					bubble(t, Options{}, func(t *testing.T, l *testLog) {
						l.setMeta("of the backup")
						l.fill(40)
						b := l.files()
						if !live {
							l.close()
							b = l.files()
							l.openAgain()
						}
						l.setMeta("of the old log")
						l.fill(30) // 41 to 70, in the same segment if live
						l.opts.Recovery = mode
						v := l.view()
						v.want = maps.Clone(l.want)
						old, atEnd, early := v.reader(1, 50), v.reader(1, 70), v.reader(1, 20)
						l.close()

						l.life++
						restore(l, b, alone)
						c.after(l)
						_ = l.Close()
						later()
						w := l.view()
						v.want = l.want
						v.is(w.FirstLSN(), w.LastLSN())
						require.Equal(t, w.Meta(), v.Meta())
						for _, r := range []*Reader{old, atEnd} {
							require.False(t, r.Next())
							require.True(t, errors.Is(r.Err(), ErrRewound) || errors.Is(r.Err(), ErrTruncated), "%v", r.Err())
							require.NoError(t, r.Seek(v.LastLSN()))
							v.goesOn(r, v.LastLSN(), v.LastLSN())
						}
						if c.goOn {
							v.goesOn(early, 21, v.LastLSN())
						} else {
							require.False(t, early.Next())
							require.Error(t, early.Err())
						}
					})
				})
			}
		}
	}
}

// TestFollowEndsWhenTheLogIsRestored also if the new log is as long as the old one by then. It
// goes on if the log has all that it has passed.
func TestFollowEndsWhenTheLogIsRestored(t *testing.T) {
	for how, restore := range restores {
		for _, passed := range []int{40, 50} {
			t.Run(fmt.Sprintf("%s/%d", how, passed), func(t *testing.T) {
				bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
					l.fill(40).close()
					b := l.files()
					l.openAgain().fill(passed - 40)
					v, old := l.view(), maps.Clone(l.want)
					short, cancel := context.WithTimeout(ctx, time.Minute)
					defer cancel()
					var got []string
					var err error
					go func() { got, err = collect(v.Follow(short, 1)) }()
					pass(time.Second)
					l.close()
					l.life++
					restore(l, b, alone)
					l.openAgain().fill(20) // 41 to 60
					pass(time.Hour)
					synctest.Wait()
					if passed == 40 {
						require.ErrorIs(t, err, context.DeadlineExceeded)
						require.Len(t, got, 60)
						old = l.want
					} else {
						require.ErrorIs(t, err, ErrRewound)
						require.Len(t, got, passed)
					}
					for n, text := range got {
						require.Equal(t, old[LSN(n+1)], text)
					}
				})
			})
		}
	}
}

// TestSegmentOpenedAfterARestoreIsOfTheReadersHistory although the log has not looked since.
// Segments without records lie between them.
func TestSegmentOpenedAfterARestoreIsOfTheReadersHistory(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		segments := func() { // a search for record 41 opens two that the search for record 1 has not
			l.fill(40)
			for range 4 {
				l.reopen().setMeta("a segment without records")
			}
			for range 11 {
				l.reopen().fill(5)
			}
			require.Len(t, l.Segments(), 16)
			l.close()
		}
		segments()
		v := l.view()
		r := v.reader(1, 40)
		backup{}.removeOthers(l)
		l.life++
		l.openAgain()
		segments()
		v.looked() // no look, unless something is wrong
		for r.Next() {
			require.NotContains(t, string(r.Record().Data), "life 1")
		}
		require.ErrorIs(t, r.Err(), ErrRewound)
	})
}

// TestFileThatGrewElsewhereIsReadAnew: the log is a copy that rsync renews now and then.
func TestFileThatGrewElsewhereIsReadAnew(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(5)
		require.NoError(t, l.fs.Mkdir("copy"))
		replica := *l
		replica.dir = "copy"
		l.files().create(&replica, l.files().names(), alone)
		replica.opts.ShowUnsynced = true // the reader polls
		v := replica.view()
		r := v.reader(1, 5)
		for n := range 5 {
			l.fill(3)
			for name := range replica.files() { // the old copy is kept elsewhere
				require.NoError(t, l.fs.Link(filepath.Join(replica.dir, name), fmt.Sprintf("%s.%d", name, n)))
			}
			restores["files that differ are replaced"](&replica, l.files(), alone)
			later()
			require.Equal(t, l.LastLSN(), v.LastLSN())
			list := v.chain.List()
			v.goesOn(r, LSN(6+3*n), LSN(8+3*n))
			v.is(1, l.LastLSN())
			require.Same(t, list, v.chain.List(), "the look has found the new file, so no read opens the segments again")
		}
	})
}

// TestReadOnlyLogOutOfReachSaysSo after a second, and once. A short absence ends nobody.
func TestReadOnlyLogOutOfReachSaysSo(t *testing.T) {
	for name, c := range map[string]struct {
		gone  func(l *testLog, b backup)
		cause error
	}{
		"removed": {func(l *testLog, _ backup) {
			backup{}.removeOthers(l)
			require.NoError(l.t, l.fs.Remove(l.dir))
		}, fs.ErrNotExist},
		"an empty directory": {func(l *testLog, _ backup) { backup{}.removeOthers(l) }, fs.ErrNotExist},
		"a segment is missing": {func(l *testLog, b backup) {
			b = maps.Clone(b)
			delete(b, segment.Name(2))
			b.removeOthers(l)
		}, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := open(t, Options{}).fill(3)
				require.NoError(t, l.Rotate())
				l.fill(2).close()
				b := l.files()
				var out lines
				v := openAt(t, l.dir, Options{FS: l.fs, ReadOnly: true, Logger: out.logger()})
				follow := func(d time.Duration) error {
					short, cancel := context.WithTimeout(ctx, d)
					defer cancel()
					return second(collect(v.Follow(short, 6)))
				}
				back := func() {
					if _, err := l.fs.List(l.dir); err != nil {
						require.NoError(t, l.fs.Mkdir(l.dir))
					}
					restores["files are written over"](l, b, alone)
				}
				for range 3 {
					c.gone(l, b)
					require.ErrorIs(t, follow(viewer.Patience/2), context.DeadlineExceeded)
					require.NoError(t, v.Err())
					back()
					require.ErrorIs(t, follow(viewer.Patience), context.DeadlineExceeded)
				}
				require.NotContains(t, out.String(), "cannot be read")

				c.gone(l, b)
				began := time.Now()
				require.ErrorIs(t, follow(time.Hour), c.cause)
				require.Less(t, time.Since(began), 2*viewer.Patience)
				require.ErrorIs(t, v.Err(), c.cause)
				require.ErrorIs(t, follow(time.Hour), c.cause)
				r := v.readerAt(6)
				require.ErrorIs(t, r.Wait(ctx), c.cause)
				back()
				later()
				require.NoError(t, v.Err())
				require.ErrorIs(t, follow(5*viewer.Patience), context.DeadlineExceeded)
				synctest.Wait()
				require.Equal(t, 1, strings.Count(out.String(), "cannot be read"), out.String())
				require.Equal(t, 1, strings.Count(out.String(), "can be read again"), out.String())
			})
		})
	}
}

// TestReadGoesOnWhenTheDirectoryIsBackSoon although its file was gone.
func TestReadGoesOnWhenTheDirectoryIsBackSoon(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(4).close()
		b, v := l.files(), l.view()
		r := v.reader(1, 3)
		backup{}.removeOthers(l)
		go func() {
			pass(viewer.Patience / 2)
			b.create(l, b.names(), alone)
		}()
		v.goesOn(r, 4, l.LastLSN())
	})
}

// TestFollowEndsAtDamage once it has delivered all that is before it.
func TestFollowEndsAtDamage(t *testing.T) {
	for _, mode := range []RecoveryMode{Strict, PointInTime} {
		bubble(t, Options{ShowUnsynced: true}, func(t *testing.T, l *testLog) {
			l.fill(5)
			l.opts.Recovery = mode
			v := l.view()
			end := l.Segments()[0].Size
			l.fill(5)
			change(t, l.fs, l.Segments()[0].Path, end+100, "rot")
			texts, err := collect(v.Follow(ctx, 1))
			require.Len(t, texts, 5)
			require.ErrorIs(t, err, ErrCorrupt)
			require.ErrorIs(t, v.Err(), ErrCorrupt)
		})
	}
}

// anotherLog returns the files of a log with other records, and as many segments as l has or more.
func (l *testLog) anotherLog() backup {
	l.t.Helper()
	other := openAt(l.t, "other", l.opts)
	other.life = 7
	other.fillSegments(len(l.Segments()) + 3).close()
	return other.files()
}

// TestReaderGoesOnInNoOtherHistory of its own log. FRONT is missing, so only the segments tell.
func TestReaderGoesOnInNoOtherHistory(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		fork := l.fill(1).killed()
		fork.want, fork.life = map[LSN]string{}, 7
		fork.fillSegments(8).close()
		l.moreSegments(1)
		v := l.fill(2).view()
		r := v.reader(1, 3)
		l.fillSegments(5)
		later()
		require.Equal(t, l.LastLSN(), v.LastLSN())
		l.close()
		other := fork.files()
		delete(other, segment.FrontName)
		restores["the directory is replaced"](l, other, alone)
		for r.Next() {
			require.Equal(t, l.want[r.Record().LSN], string(r.Record().Data))
		}
		require.Error(t, r.Err())
	})
}

// TestReaderGoesOnInNoOtherLog that has taken the place of its own, though it was in a segment whose
// end was known. While the other log is copied there, FRONT may be missing.
func TestReaderGoesOnInNoOtherLog(t *testing.T) {
	for want, missing := range map[error]string{ErrRewound: "", ErrCorrupt: segment.FrontName} {
		bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
			l.fill(3)
			v := l.view()
			r := v.reader(1, 2)
			l.fillSegments(5)
			later()
			require.Equal(t, l.LastLSN(), v.LastLSN())
			l.close()
			other := l.anotherLog()
			delete(other, missing)
			restores["the directory is replaced"](l, other, alone)
			for r.Next() {
				require.Equal(t, l.want[r.Record().LSN], string(r.Record().Data))
			}
			require.ErrorIs(t, r.Err(), want)
		})
	}
}

// TestReadOnlyLogForgetsALogThatWasThereForAMoment, also if it looked neither before nor after.
func TestReadOnlyLogForgetsALogThatWasThereForAMoment(t *testing.T) {
	for name, read := range map[string]func(v *testLog, lsn LSN){
		"Read": func(v *testLog, lsn LSN) { _, _ = v.Read(lsn, nil) },
		"Next": func(v *testLog, lsn LSN) {
			if r, err := v.NewReader(lsn); err == nil {
				r.Next()
			}
		},
	} {
		for _, forked := range []bool{false, true} { // a fork has the id of the log in its segments
			t.Run(fmt.Sprint(name, ", forked ", forked), func(t *testing.T) {
				bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
					fork := l.fill(1).killed()
					fork.want, fork.life = map[LSN]string{}, 7
					fork.fillSegments(12).close()
					l.fillSegments(9).close()
					own, other, v := l.files(), l.anotherLog(), l.view()
					if forked {
						other = fork.files()
					}
					restores["the directory is replaced"](l, other, alone)
					v.looked()
					read(v, 2) // the first record that differs in the fork
					restores["the directory is replaced"](l, own, alone)
					later()
					v.is(1, l.LastLSN())
				})
			})
		}
	}
}

// TestReadOnlyLogReadsACopyInItsPlace when it has closed its files, as they were idle.
func TestReadOnlyLogReadsACopyInItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: vfs.NewPool(memfs.NewMem(), 100), SegmentSize: small}).fillSegments(9)
		last := l.LastLSN()
		l.close()
		v := l.view().is(1, last)
		pass(time.Minute)
		restores["the directory is replaced"](l, l.files(), alone)
		v.is(1, last)
	})
}

// TestReadOnlyLogOutlivesAMomentWithoutItsFiles: a restore takes the directory away before it puts
// another one there.
func TestReadOnlyLogOutlivesAMomentWithoutItsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{SegmentSize: small}).fillSegments(9)
		var been sync.Map // the files that were away
		v := l.viewOn(intercept(l.fs, func(c vfs.Call) error {
			if onSegments(vfs.Open)(c) {
				if _, again := been.LoadOrStore(c.Name, true); !again {
					return &fs.PathError{Op: "open", Path: c.Name, Err: syscall.ENOENT}
				}
			}
			return nil
		}))
		v.want = l.want
		v.is(1, l.LastLSN())
	})
}
