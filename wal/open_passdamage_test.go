package wal

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// This file damages each field and each page of a log, and predicts from the bytes what PassDamage keeps.

// specimen is a sound log, and the places of its headers and frames.
type specimen struct {
	*testLog
	mem    *memfs.Mem
	last   LSN
	paths  []string
	pieces []piece
	salted map[string]bool // a neighbour knows the salt of the file
}

// piece is the header of a group, or a frame.
type piece struct {
	path     string
	from, to int64
	record   LSN    // 0: it is none
	names    LSN    // of a header: the last LSN of its group
	meta     []byte // nil: it is none
}

// newSpecimen writes a log in a bubble. Each letter of story is a step: w writes about two pages, r rotates, o opens
// the log again, t truncates the front, c closes. Without c the process is killed.
func newSpecimen(t *testing.T, story string, opts Options) *specimen {
	opts.PassDamage, opts.SegmentSize = true, 20<<10
	l, random := open(t, opts), rand.New(rand.NewPCG(1, 2))
	s := &specimen{testLog: l, salted: map[string]bool{}}
	for _, step := range story {
		switch step {
		case 'w':
			l.batch(3, nil)
			for i := range 3 {
				l.setMeta(fmt.Sprint("meta ", l.LastLSN()))
				l.append(fmt.Sprintf("%*d", 1000+random.IntN(1500), i))
				l.batch(1+random.IntN(4), nil)
			}
		case 'r':
			require.NoError(t, l.Rotate())
		case 'o':
			l.reopen()
		case 't':
			l.truncateFront(l.LastLSN() - 10)
		case 'c':
			l.close()
			continue
		}
		require.NoError(t, l.Sync())
		l.settleFront()
		synctest.Wait()
		s.last = l.LastLSN()
	}
	s.mem = l.memory().Clone()
	for _, name := range list(t, s.mem, "log") {
		if id, ok := segment.ParseName(name); ok {
			s.chart(id)
		}
	}
	return s
}

// chart adds the pieces of segment id.
func (s *specimen) chart(id uint64) {
	path := segment.Path("log", id)
	b := content(s.t, s.mem, path)
	f := segment.File{ReaderAt: bytes.NewReader(b), Header: first(segment.DecodeHeader(b, path))}
	s.paths = append(s.paths, path)
	if f.ReadFirst(int64(len(b))) == nil {
		s.salted[segment.Path("log", f.First.Prev.ID)] = true
	}
	var scan segment.Scanner
	scan.Start(&f, int64(len(b)))
	for step := scan.Next(); step != segment.StepEnd; step = scan.Next() {
		p := piece{path: path, from: scan.GroupOff(), to: scan.Off(), names: scan.Group().End() - 1}
		if frame := scan.Frame(); step == segment.StepFrame {
			p.from, p.record, p.names = frame.Off, frame.LSN, frame.LSN
			if frame.Type == segment.TypeMeta {
				p.meta = slices.Clone(first(s.codec.DecodeMeta(frame.Codec, frame.Data)).Data)
			}
			if seal, ok := segment.DecodeSeal(frame); ok {
				s.salted[segment.Path("log", seal.Next)] = true
			}
		}
		s.pieces = append(s.pieces, p)
	}
}

// injury is a damaged file.
type injury struct {
	name, path string
	bytes      []byte // nil: the file is missing
}

func (s *specimen) injuries() (all []injury) {
	random := rand.New(rand.NewPCG(3, 4))
	for _, path := range s.paths {
		sound := content(s.t, s.mem, path)
		add := func(b []byte, what ...any) { all = append(all, injury{fmt.Sprint(path, what), path, b}) }
		invert := func(offs ...int64) {
			b := slices.Clone(sound)
			for _, off := range offs {
				b[off] ^= 0xff
			}
			add(b, "inverted at", offs)
		}
		add(nil, "missing")
		invert(500, 2500)
		for off := 0; off < len(sound); off += 4096 {
			b := slices.Clone(sound)
			clear(b[off:min(off+4096, len(b))])
			add(b, "zeros at", off)
			add(sound[:off], "cut at", off)
		}
		for _, p := range s.pieces {
			if p.path != path {
				continue
			}
			within := p.from + random.Int64N(p.to-p.from)
			invert(p.from)
			invert(within)
			invert(within, 4096+random.Int64N(p.from-4095))
			add(sound[:within], "cut at", within)
		}
	}
	return all
}

// outlook is what verifies after an injury.
type outlook struct {
	sound        map[LSN]bool
	named        LSN // the highest LSN that a piece names
	meta, newest []byte
	pieces       []piece
}

func (s *specimen) injure(in injury) (*memfs.Mem, outlook) {
	mem, was := s.mem.Clone(), content(s.t, s.mem, in.path)
	require.NoError(s.t, mem.Remove(in.path))
	if in.bytes != nil {
		put(s.t, mem, in.path, string(in.bytes))
	}
	same := func(from, to int64) bool {
		return to <= int64(len(in.bytes)) && bytes.Equal(was[from:to], in.bytes[from:to])
	}
	hasSalt := s.salted[in.path] || same(56, 64)
	o := outlook{sound: map[LSN]bool{}}
	for _, p := range s.pieces {
		if p.meta != nil {
			o.newest = p.meta
		}
		if p.path == in.path && !same(p.from, p.to) {
			continue
		}
		o.named = max(o.named, p.names)
		if p.path != in.path || hasSalt {
			o.sound[p.record] = true
			o.pieces = append(o.pieces, p)
			if p.meta != nil {
				o.meta = p.meta
			}
		}
	}
	return mem, o
}

// shows checks that exactly the sound records read, one by one and with a reader that follows Next.
func (l *testLog) shows(o outlook, last LSN) {
	require.Equal(l.t, last, l.LastLSN())
	require.Equal(l.t, string(o.meta), string(l.Meta()))
	var want, read, stepped []string
	for lsn := l.FirstLSN(); lsn <= last; lsn++ {
		if o.sound[lsn] {
			want = append(want, l.want[lsn])
		}
		if data, err := l.Read(lsn, nil); err == nil {
			read = append(read, string(data))
		} else {
			require.Greater(l.t, damageOf(l.t, err).Next, lsn)
		}
	}
	for r := l.readerAt(l.FirstLSN()); ; {
		for r.Next() {
			stepped = append(stepped, string(r.Record().Data))
		}
		if r.Err() == nil {
			break
		}
		require.NoError(l.t, r.Seek(damageOf(l.t, r.Err()).Next))
	}
	require.True(l.t, slices.Equal(want, read), "Read returns %d records, want the %d sound ones", len(read), len(want))
	require.True(l.t, slices.Equal(want, stepped), "a reader returns %d records, want the %d sound ones", len(stepped), len(want))
}

// survives takes the log through an injury, further Opens, and a truncation past the damage.
func (s *specimen) survives(in injury) {
	t := s.t
	mem, o := s.injure(in)
	v := s.viewOn(mem)
	r := v.Recovery()
	end := s.pieces[len(s.pieces)-1]
	lostLastMark := in.path == end.path && int64(len(in.bytes)) >= end.to &&
		!bytes.Equal(in.bytes[end.from:end.to], content(t, s.mem, end.path)[end.from:end.to])
	if lostLastMark && s.Err() == nil && r.Last < s.last { // after a kill, that is a torn tail
		o.meta = v.Meta()
	} else {
		require.GreaterOrEqual(t, r.Last, o.named, "an LSN would be used again")
		require.True(t, r.Last == s.last || r.Last < s.last && r.EndUnknown, "the loss of the end is not reported")
		require.True(t, bytes.Equal(o.meta, o.newest) || r.MetaUnknown, "the loss of the meta is not reported")
	}
	for lsn := r.First; lsn <= r.Last && len(r.Passed) > 0; lsn++ {
		isListed := slices.ContainsFunc(r.Passed, func(e *CorruptError) bool { return e.LSN <= lsn && lsn < e.Next })
		require.True(t, isListed != o.sound[lsn] || !isListed && in.path != end.path, "LSN %d in %v", lsn, r)
	}
	v.shows(o, r.Last)

	l := s.on(mem)
	l.shows(o, r.Last)
	l.reopen().shows(o, r.Last)
	l.want[s.last+1] = "new"
	l.append(l.want[r.Last+1])
	o.sound[r.Last+1] = true
	later()
	v.shows(o, r.Last+1)
	v.close()
	l.truncateFront((r.First + r.Last + 1) / 2)
	l.reopen().shows(o, r.Last+1)
	for lsn := l.FirstLSN(); lsn <= r.Last+1; lsn++ {
		l.truncateFront(lsn)
	}
	require.NoError(t, second(l.Checkpoint("copy")))
	l.opts.PassDamage, l.opts.Recovery = false, Paranoid
	l.reopen().shows(o, r.Last+1)
	l.close()
}

// eachInjury calls check for one in stride injuries of several logs.
func eachInjury(t *testing.T, stride int, check func(*specimen, injury)) {
	for i, story := range []string{"w", "wc", "wrwrw", "wowowc", "wrwtowrwc", "wowt", "wrworc"} {
		t.Run(story, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				opts := Options{Sync: SyncPolicy(i % 3)}
				if i%2 == 1 {
					opts.Codec = encrypting(t, 1)
				}
				s := newSpecimen(t, story, opts)
				all, at := s.injuries(), i
				defer func() {
					if at < len(all) {
						t.Log("the injury:", all[at].name)
					}
				}()
				for at %= stride; at < len(all); at += stride {
					check(s, all[at])
				}
			})
		})
	}
}

func TestPassDamageCostsOnlyTheDamagedRecords(t *testing.T) {
	eachInjury(t, scale.Pick(t, 37, 1, 1, 1), (*specimen).survives)
}

// expect returns the last LSN and the outlook that a read-only log finds after an injury.
func (s *specimen) expect(in injury) (*memfs.Mem, outlook, LSN) {
	mem, o := s.injure(in)
	v := s.viewOn(mem)
	defer v.close()
	o.meta = v.Meta()
	return mem, o, v.LastLSN()
}

func TestPassDamageSurvivesAPowerLossAtEachCall(t *testing.T) {
	eachInjury(t, scale.Pick(t, 199, 13, 3, 1), func(s *specimen, in injury) {
		mem, o, last := s.expect(in)
		changes := on(vfs.WriteAt, vfs.Sync, vfs.SyncDir, vfs.Rename, vfs.Remove, vfs.Truncate)
		fsys, moments := moment(memfs.NewCrashFrom(mem, 512), changes)
		s.on(fsys).close()
		_, states := moments.taken()
		for i, state := range states {
			state.Each(3, uint64(i), func(picks []int) bool {
				l := s.on(state.Image(picks))
				l.shows(o, last)
				l.close()
				return true
			})
		}
	})
}

func TestPassDamageKeepsTheMetaOnAFullDisk(t *testing.T) {
	eachInjury(t, scale.Pick(t, 53, 1, 1, 1), (*specimen).drainsWhenFull)
	synctest.Test(t, func(t *testing.T) {
		newSpecimen(t, "wowc", Options{}).drainsWhenFull(injury{path: segment.Path("log", 2)})
	})
}

func (s *specimen) drainsWhenFull(in injury) {
	mem, o, last := s.expect(in)
	mem.SetLimit(1)
	l := s.on(mem)
	l.shows(o, last)
	l.truncateFront(last + 1)
	l.reopen().shows(o, last)
	mem.SetLimit(0)
	require.Equal(s.t, last+1, first(l.Append(nil)))
	l.close()
}

func TestPassDamagePassesNoReadError(t *testing.T) {
	readsBytes := func(c vfs.Call) bool { return c.Size > 0 && onSegments(vfs.ReadAt)(c) }
	eachInjury(t, scale.Pick(t, 199, 7, 1, 1), func(s *specimen, in injury) {
		mem, o, last := s.expect(in)
		for at, hit := 0, true; hit; at++ {
			faulty, opts := memfs.NewFaulty(mem.Clone()), s.opts
			faulty.Set(memfs.Fault{Err: syscall.EIO, At: at, Match: readsBytes})
			opts.FS = faulty
			l, err := Open("log", &opts)
			hit = faulty.Hits() > 0
			if err != nil { // otherwise a second try may have succeeded
				require.ErrorIs(s.t, err, syscall.EIO, "read %d", at)
				continue
			}
			faulty.Clear()
			(&testLog{Log: l, t: s.t, want: s.want}).shows(o, last)
			require.NoError(s.t, l.Close())
		}
	})
}

func TestPassDamageInSeveralFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, random := newSpecimen(t, "wrwowrwowc", Options{}), rand.New(rand.NewPCG(5, 6))
		heavy := slices.DeleteFunc(s.injuries(), func(in injury) bool { // keep those of the opening, and lost files
			sound := content(t, s.mem, in.path)
			return len(in.bytes) > 4096 && (len(in.bytes) < len(sound) || bytes.Equal(in.bytes[4096:4400], sound[4096:4400]))
		})
		var names []string
		defer func() { t.Log("the last injuries:", names) }()
		for range scale.Pick(t, 10, 500, 2000, 10000) {
			hurt := *s
			names = nil
			var o outlook
			chosen := map[string]injury{}
			for range 4 {
				in := heavy[random.IntN(len(heavy))]
				chosen[in.path] = in
			}
			for _, path := range slices.Sorted(maps.Keys(chosen)) {
				hurt.mem, o = hurt.injure(chosen[path])
				hurt.pieces = o.pieces
				names = append(names, chosen[path].name)
			}
			l := s.on(hurt.mem)
			last := l.LastLSN()
			require.GreaterOrEqual(t, last, o.named)
			l.shows(o, last)
			l.reopen().shows(o, last)
			l.close()
		}
	})
}

func TestPassDamageCutsATornTailAndReports(t *testing.T) {
	var logged lines
	bubble(t, Options{PassDamage: true, Logger: logged.logger()}, func(t *testing.T, l *testLog) {
		l.setMeta("older meta")
		l.append("first", "second")
		l.append("third").setMeta("newer meta")
		l.append("fourth", "torn one")
		mem := l.memory().Clone()
		for _, text := range []string{"second", "newer meta", "torn one"} {
			rot(t, mem, segment.Path("log", 1), text)
		}
		refused(t, mem, Options{}, ErrCorrupt)
		k := l.on(mem)
		k.shows(outlook{sound: map[LSN]bool{1: true, 3: true, 4: true}, meta: []byte("older meta")}, 4)
		require.Len(t, logged.with("passed damaged data", "lsn=2 next=3"), 1)
		require.Len(t, logged.with("cost the newest meta"), 1)
		require.Len(t, logged.with("torn tail", "lost_from=5"), 1)
		require.False(t, k.Recovery().EndUnknown)
		require.Contains(t, k.Recovery().String(), "pass damage: ")
	})
}

// TestPassDamageBringsNoTornBatchBack loses the only head that says where a recovery has cut the log.
func TestPassDamageBringsNoTornBatchBack(t *testing.T) {
	bubble(t, Options{PassDamage: true}, func(t *testing.T, l *testLog) {
		require.NoError(t, second(l.append("first").AppendBatch(newBatch("whole", "torn one"))))
		mem := l.memory().Clone()
		rot(t, mem, segment.Path("log", 1), "torn one")
		torn := content(t, mem, segment.Path("log", 1))
		l = l.on(mem).append("second")
		lost := l.Segments()[1].Path
		l.reopen().append("third").close()
		change(t, mem, segment.Path("log", 1), 0, string(torn)) // as if the log had not trimmed the file
		require.NoError(t, mem.Remove(lost))
		l.openAgain().shows(outlook{sound: map[LSN]bool{1: true, 3: true}}, 3)
	})
}

// TestPassDamageInACheckpoint scans up to a pin, which knows the last LSN.
func TestPassDamageInACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSpecimen(t, "wrw", Options{})
		require.NoError(t, second(s.Checkpoint("copy")))
		s.mem, s.paths, s.pieces = memfs.NewMem(), nil, nil
		require.NoError(t, s.mem.Mkdir("log"))
		for _, name := range list(t, s.fs, "copy") {
			put(t, s.mem, "log/"+name, string(content(t, s.fs, "copy/"+name)))
			if id, ok := segment.ParseName(name); ok {
				s.chart(id)
			}
		}
		for _, in := range sample(t, 29, s.injuries()) {
			mem, o := s.injure(in)
			l := s.on(mem)
			l.shows(o, s.last)
			l.reopen().shows(o, s.last)
			l.close()
		}
	})
}

func TestPassDamageOfAFileThatVanishesAfterOpen(t *testing.T) {
	l := open(t, Options{PassDamage: true}).fill(1)
	l.moreSegments(2)
	l.settle()
	require.NoError(t, l.fs.Remove(segment.Path("log", 2)))
	l.shows(outlook{sound: map[LSN]bool{1: true, 3: true}}, 3)
}

func TestPassDamageLeavesAQueueWithALedger(t *testing.T) {
	for _, c := range []*Codec{nil, encrypting(t, 1)} {
		opts := Options{PassDamage: true, Codec: c, VisibleMeta: func(meta []byte) int { return len(meta) }}
		owner.Grant(&opts, owner.Queues)
		l := open(t, opts)
		l.setMeta(string((&queuefmt.Ledger{Front: 1}).Encode()))
		l.fill(100).close()
		wipe(t, l.fs, segment.Path("log", 1), 8192, 12288)
		refused(t, l.memory(), Options{PassDamage: true, Codec: c}, ErrOwned)
		wipe(t, l.fs, segment.Path("log", 1), 4096, 8192)
		refused(t, l.memory(), opts, ErrOwned, "no queue")
		put(t, l.fs, "log/"+segment.LedgerName, "")
		l.openAgain().reopen().read(100)
		require.NoError(t, second(queuefmt.ParseLedger(l.Meta())))
	}
}

func TestPassDamageRefuses(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)}).fill(10)
	l.truncateBack(5)
	l.fill(3).close()
	passing, path := Options{PassDamage: true, Codec: l.opts.Codec}, segment.Path("log", 2)

	mem := l.memory().Clone()
	wipe(t, mem, path, 4096, 4200) // only this opening says that the older records 6 to 10 are dropped
	refused(t, mem, passing, ErrCorrupt, "opening group")
	require.NoError(t, mem.Remove(path))
	refused(t, mem, Options{PassDamage: true, Codec: encrypting(t, 2)}, ErrKey)
	put(t, mem, path, string(content(t, mem, segment.Path("log", 1))))
	refused(t, mem, passing, ErrCorrupt, "header is of segment 1")
	change(t, mem, path, 8, "\x02")
	change(t, mem, path, 2048+8, "\x02")
	refused(t, mem, passing, ErrVersion)
	require.NoError(t, mem.Remove("log/FRONT"))
	refused(t, mem, passing, ErrCorrupt, "FRONT")

	refused(t, mem, Options{PassDamage: true, Recovery: PointInTime}, nil, "want Strict")
	for _, kind := range []owner.Kinds{owner.Sets, owner.Journals, owner.Machines} {
		owner.Grant(&passing, kind)
		refused(t, mem, passing, nil, "needs all its records")
	}

	l = open(t, Options{PassDamage: true}).fill(3)
	var back, all Batch
	back.TruncateBack(1)
	all.TruncateAll(1)
	for _, err := range []error{l.TruncateBack(1), l.Reset(1), second(l.AppendBatch(&back)), second(l.AppendBatch(&all))} {
		require.ErrorIs(t, err, errors.ErrUnsupported)
	}
}

// TestPassDamageEndsWhereThePowerLossDoes has damage before segments that no sync has covered, so Open scans several.
func TestPassDamageEndsWhereThePowerLossDoes(t *testing.T) {
	fsys, moments := moment(memfs.NewCrash(512), onSegments(vfs.Sync))
	bubble(t, Options{FS: fsys, Sync: SyncNone, SegmentSize: small, PassDamage: true}, func(t *testing.T, l *testLog) {
		require.NoError(t, l.append("first", "second").Sync())
		require.NoError(t, l.append("third").Sync())
		_, early := moments.taken()
		l.fillSegments(3).close()
		_, states := moments.taken()
		for _, state := range states[len(early):] {
			state.Each(scale.Pick(t, 4, 100, 300, 1000), 1, func(picks []int) bool {
				sound, mem, o := l.on(state.Image(picks)), state.Image(picks), outlook{sound: map[LSN]bool{}}
				for lsn := range sound.LastLSN() + 1 {
					o.sound[lsn] = lsn != 1
				}
				wipe(t, mem, segment.Path("log", 1), 4096+int64(len(picks)%2)*208, 4328) // record 1, with or without the opening
				k := l.on(mem)
				k.shows(o, sound.LastLSN())
				k.reopen().shows(o, sound.LastLSN())
				k.close()
				sound.close()
				return true
			})
		}
	})
}
