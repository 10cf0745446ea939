package wal

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// sector is a part of a file that fails each read, until it heals.
type sector struct {
	path      string
	off, size int64
	healed    atomic.Bool
	failures  atomic.Int64
	takes     time.Duration // to fail
}

const page = 4096

func (s *sector) String() string { return fmt.Sprintf("%s at %d+%d", s.path, s.off, s.size) }

func (s *sector) has(path string, off, size int64) bool {
	return path == s.path && off < s.off+s.size && s.off < off+size
}

func (s *sector) on(base FS) FS {
	return intercept(base, func(c vfs.Call) error {
		if c.Op != vfs.ReadAt || !s.has(c.Name, c.Off, c.Size) || s.healed.Load() {
			return nil
		}
		s.failures.Add(1)
		pass(s.takes)
		return syscall.EIO
	})
}

// sectorOf returns the page with record lsn.
func (l *testLog) sectorOf(lsn LSN) *sector {
	for name, bytes := range filesOf(l.t, l.memory().Clone(), l.dir) {
		if at := strings.Index(bytes, l.want[lsn]); at >= 0 {
			return &sector{path: filepath.Join(l.dir, name), off: int64(at) / page * page, size: page}
		}
	}
	l.t.Fatalf("no file has record %d", lsn)
	return nil
}

// past is a log that was closed or killed.
type past struct {
	*testLog
	mem         *memfs.Mem
	files       backup
	first, last LSN
	meta        string
}

// pasts write logs whose segments begin in each way: after a seal, after Close, after a kill, and with a truncation.
var pasts = map[string]func(l *testLog) *testLog{
	"one segment": func(l *testLog) *testLog { return l.fill(80) },
	"sealed": func(l *testLog) *testLog {
		l.setMeta("old")
		l.fill(70).moreSegments(1)
		l.batch(90, nil)
		l.moreSegments(1)
		l.fill(70).setMeta("new")
		l.truncateFront(5)
		return l
	},
	"restarted": func(l *testLog) *testLog {
		l.fill(30).batch(400, nil)
		l.reopen().fill(70).settle()
		l = l.killed().fill(70).reopen().fill(3)
		l.setMeta("new")
		return l.fill(60)
	},
	"truncated": func(l *testLog) *testLog {
		if l.batch(400, nil); !l.opts.PassDamage {
			l.truncateBack(397)
		}
		return l.fill(70).reopen().fill(3)
	},
}

func eachPast(t *testing.T, f func(t *testing.T, p *past)) {
	for _, name := range slices.Sorted(maps.Keys(pasts)) {
		for _, how := range []string{"closed", "killed", "closed, KeepReady", "closed, PassDamage", "killed, PassDamage"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					o := Options{SegmentSize: small, KeepReady: strings.Contains(how, "KeepReady"), PassDamage: strings.Contains(how, "PassDamage")}
					l := pasts[name](open(t, o))
					p := &past{testLog: l, first: l.FirstLSN(), last: l.LastLSN(), meta: string(l.Meta())}
					pass(time.Second)
					if strings.HasPrefix(how, "closed") {
						l.close()
					}
					p.mem = l.memory().Clone()
					p.files = filesOf(t, p.mem, "log")
					f(t, p)
				})
			})
		}
	}
}

// sectors returns each page that is in use, the two after them, and a sector of 512 bytes in each.
func (p *past) sectors() (all []*sector) {
	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		bytes, path := p.files[name], filepath.Join("log", name)
		end := int64(min(len(bytes), len(strings.TrimRight(bytes, "\x00"))+2*page))
		for off := int64(0); off < end; off += page {
			all = append(all, &sector{path: path, off: off, size: page}, &sector{path: path, off: off + max(0, off/page-1)%8*512, size: 512})
		}
	}
	return all
}

// costs returns the records that have a byte in s.
func (p *past) costs(s *sector) (lsns []LSN) {
	for lsn := p.first; lsn <= p.last; lsn++ {
		at := int64(strings.Index(p.files[filepath.Base(s.path)], p.want[lsn]))
		if at >= 0 && s.has(s.path, at-segment.FrameHeaderSize, int64(segment.FrameSize(len(p.want[lsn])))) {
			lsns = append(lsns, lsn)
		}
	}
	return lsns
}

// unreadable reads all records up to last in each way, and returns those that give an UnreadableError.
func (p *past) unreadable(l *Log, s *sector, last LSN) (lsns []LSN) {
	t := p.t
	check := func(err error, lsn LSN) *UnreadableError {
		var e *UnreadableError
		require.ErrorAs(t, err, &e, "%v: LSN %d", s, lsn)
		require.NotErrorIs(t, err, ErrCorrupt)
		require.Equal(t, lsn, e.LSN, "%v", s)
		require.True(t, s.has(e.Path, e.Offset, 1), "%v: %v", s, e)
		return e
	}
	r, err := l.NewReader(p.first)
	require.NoError(t, err)
	for lsn := p.first; lsn <= last; lsn++ {
		if r.Next() {
			if got := r.Record(); got.LSN != lsn || string(got.Data) != p.want[lsn] {
				t.Fatalf("%v: got record %d %q, want %d", s, got.LSN, got.Data, lsn)
			}
			continue
		}
		for next := check(r.Err(), lsn).Next; lsn < next; lsn++ {
			lsns = append(lsns, lsn)
		}
		require.NoError(t, r.Seek(lsn))
		lsn--
	}
	for lsn := p.first; lsn <= last; lsn++ {
		data, err := l.Read(lsn, nil)
		if slices.Contains(lsns, lsn) {
			check(err, lsn)
		} else if err != nil || string(data) != p.want[lsn] {
			t.Fatalf("%v: Read(%d) = %q, %v", s, lsn, data, err)
		}
	}
	return lsns
}

// costsOnlyItsRecords checks the records up to last. An opening group may have been a truncation of those before it.
func (p *past) costsOnlyItsRecords(l *Log, s *sector, last LSN) {
	want := slices.DeleteFunc(p.costs(s), func(lsn LSN) bool { return lsn > last })
	got := p.unreadable(l, s, last)
	if s.off == segment.HeaderSize && !p.opts.PassDamage && len(got) > len(want) {
		require.Subset(p.t, got, want, "%v", s)
		require.LessOrEqual(p.t, len(got), 400+len(want), "%v", s) // the batch of the uncertain records
		return
	}
	require.True(p.t, slices.Equal(want, got), "%v costs %v, want %v", s, got, want)
}

// isAtEnd reports whether s is in the newest segment with records, or after it, and not in a header or FRONT.
func (p *past) isAtEnd(s *sector) bool {
	return s.path != frontFile && s.off > 0 && s.path >= p.newest()
}

func (p *past) newest() string {
	for name, bytes := range p.files {
		if strings.Contains(bytes, p.want[p.last]) {
			return filepath.Join("log", name)
		}
	}
	return ""
}

func TestABadSectorCostsOnlyItsRecords(t *testing.T) {
	eachPast(t, func(t *testing.T, p *past) {
		for _, s := range sample(t, 5, p.sectors()) {
			mem, o := p.mem.Clone(), p.opts
			o.FS, o.background = s.on(mem), nil
			l, err := Open("log", &o)
			if err != nil {
				failsWith(t, err, ErrUnreadable, s.path, "walctl repair log")
				require.True(t, p.isAtEnd(s), "%v: %v", s, err)
				require.Equal(t, p.mem.Hash(), mem.Hash(), "%v: Open has changed a file", s)
				continue
			}
			require.Equal(t, [2]LSN{p.first, p.last}, [2]LSN{l.FirstLSN(), l.LastLSN()}, "%v", s)
			require.Empty(t, l.report.Passed, "%v", s)
			metaUnknown := l.report.MetaUnknown
			require.True(t, !metaUnknown || o.PassDamage, "%v", s)
			require.NoError(t, second(l.LiveBytes()), "%v", s)
			p.costsOnlyItsRecords(l, s, p.last)
			require.Equal(t, p.last+1, first(l.Append(nil)), "%v", s)
			require.NoError(t, l.Close())

			l, err = Open("log", &o)
			require.NoError(t, err, "%v: the second Open", s)
			p.costsOnlyItsRecords(l, s, p.last)
			s.healed.Store(true)
			require.Empty(t, p.unreadable(l, s, p.last), "%v has healed", s)
			require.True(t, metaUnknown || string(l.Meta()) == p.meta, "%v: the meta is %q", s, l.Meta())
			require.NoError(t, l.Close())
		}
	})
}

func TestAReadOnlyLogShowsAllThatIsNotInABadSector(t *testing.T) {
	eachPast(t, func(t *testing.T, p *past) {
		for _, s := range sample(t, 7, p.sectors()) {
			o := p.opts
			o.FS, o.ReadOnly = s.on(p.mem.Clone()), true
			l, err := Open("log", &o)
			if err != nil && s.path == p.newest() && s.off == segment.HeaderSize && !o.PassDamage && strings.Contains(t.Name(), "truncated") {
				require.ErrorIs(t, err, ErrUnreadable) // nothing else in it verifies, so it may have truncated any record
				continue
			}
			require.NoError(t, err, "%v", s)
			p.costsOnlyItsRecords(l, s, l.LastLSN())
			if l.LastLSN() != p.last || string(l.Meta()) != p.meta && !o.PassDamage {
				require.Subset(t, p.costs(s), lsnsIn(l.LastLSN()+1, p.last), "%v", s)
				require.ErrorIs(t, l.Err(), ErrUnreadable, "%v", s)
				require.ErrorIs(t, second(collect(l.Records(l.LastLSN()+1))), ErrUnreadable, "%v", s)
				require.ErrorIs(t, second(l.Checkpoint("copy")), ErrUnreadable, "%v", s)
			}
			s.healed.Store(true)
			later()
			require.NoError(t, l.Err(), "%v has healed", s)
			require.Empty(t, p.unreadable(l, s, p.last), "%v has healed", s)
			require.NoError(t, l.Close())
		}
	})
}

func lsnsIn(first, last LSN) (lsns []LSN) {
	for lsn := first; lsn <= last; lsn++ {
		lsns = append(lsns, lsn)
	}
	return lsns
}

func TestTruncateFrontPassesABadSector(t *testing.T) {
	eachPast(t, func(t *testing.T, p *past) {
		for _, s := range sample(t, 9, slices.DeleteFunc(p.sectors(), p.isAtEnd)) {
			l := p.on(s.on(p.mem.Clone()))
			for first := p.first; first <= p.last; first += 37 {
				require.NoError(t, l.TruncateFront(first), "%v", s)
			}
			require.NoError(t, second(l.Append(nil)))
			l.truncateFront(p.last + 1)
			require.Len(t, l.reopen().Segments(), 1, "%v", s)
			l.close()
		}
	})
}

func TestBadSectorsInAWholeHeadCostOnlyTheirRecords(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(10).moreSegments(1)
		l.fill(200).moreSegments(1)
		l.close()
		l = l.on((&sector{path: segment2, size: 2 * page}).on(l.fs))
		var e *UnreadableError
		require.ErrorAs(t, second(collect(l.Records(1))), &e)
		require.Equal(t, LSN(11), e.LSN)
		require.Less(t, e.Next, LSN(50))
		l.holds(e.Next, 212)
	})
}

func TestABadSectorInTheZerosAfterTheEndCostsNothing(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		s := &sector{path: segment1, off: 3 * page, size: page}
		l.fill(10).on(s.on(l.memory().Clone())).fill(1).exact(1, 11)
	})
}

func TestABadSectorInTheNewestSegmentCostsNoMeta(t *testing.T) {
	for _, c := range []struct {
		name   string
		metaAt LSN // after which record the newest meta is set; the sector has record 100
		closed bool
		opens  bool
	}{
		{"no meta, closed", 0, true, true},
		{"before the sector, closed", 10, true, true},
		{"in the sector, closed", 100, true, false},
		{"after the sector, killed", 190, false, true},
		{"before the sector, killed", 10, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, l *testLog) {
				l.fill(int(c.metaAt))
				if c.metaAt != 0 {
					l.setMeta("newest")
				}
				meta := l.fill(200 - int(c.metaAt)).Meta()
				if c.closed {
					l.close()
				}
				fsys := l.sectorOf(100).on(l.memory().Clone())
				if !c.opens {
					failsWith(t, second(Open("log", &Options{FS: fsys})), ErrUnreadable, "newest meta", "walctl repair log")
					return
				}
				l = l.on(fsys)
				require.Equal(t, meta, l.fill(1).reopen().Meta())
				l.holds(150, 201)
			})
		})
	}
}

func TestABadSlotOfFrontIsLeftBehind(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(10).close()
		before := first(first(l.fs.Open(frontFile, vfs.ReadOnly)).Stat()).ID
		l.on((&sector{path: frontFile, size: page}).on(l.fs)).is(1, 10)
		require.NotEqual(t, before, first(first(l.fs.Open(frontFile, vfs.ReadOnly)).Stat()).ID)
	})
}

func TestAFileWithABadSectorIsNotRecycled(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(4).close()
		s := l.sectorOf(20)
		mem := l.memory()
		l = l.on(s.on(mem))
		bad := first(mem.Open(s.path, vfs.ReadOnly))
		require.ErrorIs(t, second(l.Read(20, nil)), ErrUnreadable)
		l.fillSegments(8).truncateFront(l.LastLSN())
		l.settle()
		require.Zero(t, first(bad.Stat()).Links)
	})
}

func TestABadSectorIsLoud(t *testing.T) {
	var logged lines
	bubble(t, Options{Logger: logged.logger()}, func(t *testing.T, l *testLog) {
		l.fill(200).reopen().fill(1).close()
		s := l.sectorOf(100)
		l = l.on(s.on(l.fs))
		require.Zero(t, l.Stats().Unreadable)
		for range 3 {
			failsWith(t, second(l.Read(100, nil)), syscall.EIO, segment1, "100", "walctl repair log")
		}
		require.NotZero(t, l.Stats().Unreadable)
		failsWith(t, l.Stats().ReadErr, ErrUnreadable, segment1, "walctl repair log")
		require.Len(t, logged.with("ERROR", segment1, "walctl repair"), 1)
	})
}

func TestASlowBadSectorIsTriedRarely(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(200).reopen().fill(1).close()
		s := l.sectorOf(100)
		s.takes = 3 * time.Second
		l = l.on(s.on(l.fs))
		for range 20 {
			require.ErrorIs(t, second(l.Read(100, nil)), ErrUnreadable)
		}
		require.LessOrEqual(t, s.failures.Load(), int64(3))
		s.healed.Store(true)
		pass(time.Minute)
		l.is(1, 201)
	})
}

func TestNobodyGivesUpABadSectorAfterDamage(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(200).reopen().fill(1).close()
		s := l.sectorOf(100)
		change(t, l.fs, segment1, s.off-300, strings.Repeat("?", 300))
		_, err := collect(l.on(s.on(l.fs)).Records(1))
		require.ErrorIs(t, err, ErrUnreadable)
		require.False(t, errors.Is(err, ErrCorrupt))
	})
}

func TestABadSectorHidesNoDamageFromOpen(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(200).setMeta("known")
		l.close()
		rot(t, l.fs, segment1, l.want[5])
		o := Options{FS: l.sectorOf(100).on(l.fs)}
		require.ErrorIs(t, second(Open("log", &o)), ErrUnreadable)
		o.Recovery, o.ReuseLSNs = PointInTime, true
		require.ErrorIs(t, second(Open("log", &o)), ErrUnreadable)
	})
}

func TestAFollowerLearnsWhatARecoveryHasMadeDurable(t *testing.T) {
	bubble(t, Options{Sync: SyncNone}, func(t *testing.T, l *testLog) {
		left := l.fill(100).memory().Clone()
		follower := l.viewOn(left)
		require.Less(t, follower.DurableLSN(), LSN(100))
		l.on(left)
		later()
		require.Equal(t, LSN(100), follower.DurableLSN())
	})
}
