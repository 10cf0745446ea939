package recovery

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// rescued returns what Rescue finds in d: "1-3 m(vote) 4+ 5 lost 6-7 8" are three records, a meta, a
// batch of two records, a gap, and a record.
func (d *dir) rescued() string {
	d.Helper()
	var words []string
	var run [2]LSN // records without a batch that were not written yet
	end := func() {
		if run[0] != 0 {
			words = append(words, strings.TrimSuffix(fmt.Sprintf("%d-%d", run[0], run[1]), fmt.Sprintf("%d-%[1]d", run[0])))
			if run[0] == run[1] {
				words[len(words)-1] = fmt.Sprint(run[0])
			}
		}
		run = [2]LSN{}
	}
	for p, err := range Rescue(Config{FS: d.fs, Dir: "log"}) {
		require.NoError(d, err)
		switch {
		case p.Kind == PieceRecord:
			require.True(d, bytes.Equal(data(p.LSN), p.Data), "record %d", p.LSN)
			if p.More || run[0] == 0 || run[1]+1 != p.LSN {
				end()
				run[0] = p.LSN
			}
			if run[1] = p.LSN; p.More {
				run = [2]LSN{}
				words = append(words, fmt.Sprintf("%d+", p.LSN))
			}
			continue
		case p.Kind == PieceMeta:
			end()
			words = append(words, fmt.Sprintf("m(%s)", p.Data)+map[bool]string{true: "+"}[p.More])
		default:
			end()
			require.Error(d, p.Why)
			words = append(words, map[bool]string{true: "damage", false: strings.TrimSuffix(fmt.Sprintf("lost %d-%d", p.LSN, p.Last), fmt.Sprint(Unknown))}[p.Last+1 == p.LSN])
		}
	}
	end()
	return strings.Join(words, " ")
}

// threeSegments is a log of three segments that a test damages: 1 has records 1 to 4, and 2 has a batch
// of a meta and records 5 and 6, and record 7. Segment 3 has records 8 to 11.
type threeSegments struct {
	*dir
	one, two, three *part
}

func newThreeSegments(t *testing.T) threeSegments {
	d := threeSegments{dir: newDir(t)}
	d.one = d.root(1, 1, 2).sync().group(2).sync()
	d.two = d.one.next(2, 0).sync().batch("vote", 2).sync().group(1).sync()
	d.one.seal(d.two)
	d.three = d.two.next(3, 2).sync().group(2).sync().mark()
	d.two.seal(d.three)
	d.setFront(1, 1, 3)
	return d
}

func (d threeSegments) swap(a, b *part) {
	from, to := a.w.Path(), b.w.Path()
	require.NoError(d, d.fs.Rename(from, "log/aside"))
	require.NoError(d, d.fs.Rename(to, from))
	require.NoError(d, d.fs.Rename("log/aside", to))
}

func TestRescueReadsWhatIsWhole(t *testing.T) {
	const all = "1-4 m(vote)+ 5+ 6-11"
	for name, c := range map[string]struct {
		harm func(d threeSegments)
		want string
	}{
		"sound":                    {func(d threeSegments) {}, all},
		"a bit of a record":        {func(d threeSegments) { d.one.rot(d.one.start(1) + 100) }, "1-2 lost 3-3 4 m(vote)+ 5+ 6-11"},
		"a bit of a header":        {func(d threeSegments) { d.one.rot(d.one.start(1) + 8) }, "1-2 damage 3-4 m(vote)+ 5+ 6-11"},
		"a bit of the meta":        {func(d threeSegments) { d.two.rot(d.two.start(1) + 64 + 17) }, "1-4 damage 5+ 6-11"},
		"a sector of zeros":        {func(d threeSegments) { d.one.zero(5000, 5512) }, "1 lost 2-2 3-4 m(vote)+ 5+ 6-11"},
		"first segment missing":    {func(d threeSegments) { d.one.remove() }, "lost 1-4 m(vote)+ 5+ 6-11"},
		"middle segment missing":   {func(d threeSegments) { d.two.remove() }, "1-4 lost 5-7 8-11"},
		"last segment missing":     {func(d threeSegments) { d.three.remove() }, "1-4 m(vote)+ 5+ 6-7 lost 8-"},
		"two segments missing":     {func(d threeSegments) { d.one.remove(); d.two.remove() }, "lost 1-7 8-11"},
		"FRONT missing":            {func(d threeSegments) { d.remove("FRONT") }, all},
		"FRONT and first missing":  {func(d threeSegments) { d.remove("FRONT"); d.one.remove() }, "m(vote)+ 5+ 6-11"},
		"FRONT and middle missing": {func(d threeSegments) { d.remove("FRONT"); d.two.remove() }, "1-4 lost 5-7 8-11"},
		"two files swapped":        {func(d threeSegments) { d.swap(d.one, d.three) }, all},
		"swapped with FRONT": {func(d threeSegments) {
			require.NoError(d, d.fs.Rename("log/FRONT", "log/aside"))
			require.NoError(d, d.fs.Rename(d.one.w.Path(), "log/FRONT"))
			require.NoError(d, d.fs.Rename("log/aside", d.one.w.Path()))
		}, all},
		"header lost, swapped with one that was never used": {func(d threeSegments) {
			d.three.zero(0, 4096)
			d.swap(d.three, d.ready(4))
		}, all},
		"a file renamed": {func(d threeSegments) {
			require.NoError(d, d.fs.Rename(d.two.w.Path(), "log/0000000000000002.seg.bak"))
		}, all},
		"both headers of one":           {func(d threeSegments) { d.two.zero(0, 4096) }, all},
		"both headers of the last":      {func(d threeSegments) { d.three.zero(0, 4096) }, all},
		"headers lost, files swapped":   {func(d threeSegments) { d.one.zero(0, 4096); d.two.zero(0, 4096); d.swap(d.one, d.two) }, all},
		"middle cut short":              {func(d threeSegments) { d.two.cut(d.two.start(2)) }, "1-4 m(vote)+ 5+ 6 lost 7-7 8-11"},
		"last cut short":                {func(d threeSegments) { d.three.cut(d.three.start(1) + 64 + 616) }, "1-4 m(vote)+ 5+ 6-10 lost 11-"},
		"a file emptied":                {func(d threeSegments) { d.two.cut(0) }, "1-4 lost 5-7 8-11"},
		"the first group's header":      {func(d threeSegments) { d.three.zero(4096, 4160) }, "1-4 m(vote)+ 5+ 6-7 damage 8-11"},
		"the opening":                   {func(d threeSegments) { d.two.rot(4200) }, "1-4 damage m(vote)+ 5+ 6-11"},
		"an opening, and the one after": {func(d threeSegments) { d.two.rot(4200); d.three.rot(4200) }, "1-4 damage m(vote)+ 5+ 6-7 damage 8-11"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newThreeSegments(t)
			c.harm(d)
			before := d.image()
			require.Equal(t, c.want, d.rescued())
			require.Equal(t, before, d.image())
		})
	}
}

// TestRescueReadsASegmentWhoseOnlyGroupLostItsHeader has no header that names the LSNs in the last
// segment. They follow those before it.
func TestRescueReadsASegmentWhoseOnlyGroupLostItsHeader(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync()
	b := a.next(2, 2).sync()
	a.seal(b)
	d.ready(3)
	b.rot(4096 + 8)
	require.Equal(t, "1-2 damage 3-4", d.rescued())
}

// TestRescueKnowsARecordThatATruncationDropped has lost the opening that ended the first segment
// after record 2. The third segment still says which records the second one has.
func TestRescueKnowsARecordThatATruncationDropped(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().group(2).sync()
	b := a.pinned(a.at(2), 2, 2).sync()
	b.next(3, 1).sync()
	b.rot(4096 + 8)
	require.Equal(t, "1-2 damage 3-5", d.rescued())
	for p := range Rescue(Config{FS: d.fs, Dir: "log"}) {
		require.True(t, p.LSN < 3 || p.Path != a.w.Path(), "record %d is dead", p.LSN)
	}
}

// TestRescueKeepsWhatAnInterruptedTruncationWouldHaveDropped has a truncation whose group reached the
// disk in part. Open keeps record 3 then. If the group was synced, it is damaged, and record 3 is dead.
func TestRescueKeepsWhatAnInterruptedTruncationWouldHaveDropped(t *testing.T) {
	for synced, want := range map[bool]string{false: "1-3", true: "1-2 lost 3-3"} {
		d := newDir(t)
		a := d.root(1, 1, 2).sync().group(1).sync()
		b := a.pinned(a.at(2), 2, 1)
		if synced {
			b.sync().mark()
		}
		b.zero(4160, b.start(1))
		require.Equal(t, want, d.rescued())
	}
}

// TestRescueKeepsTheLogThatAnInterruptedResetWouldHaveDropped has two segments after the reset. If the
// first was not synced, Open keeps the log from before the reset. If it was, only the second one is
// left, and says that record 3 is dead.
func TestRescueKeepsTheLogThatAnInterruptedResetWouldHaveDropped(t *testing.T) {
	for synced, want := range map[bool]string{false: "1-3", true: "1-2 damage 3"} {
		d := newDir(t)
		d.root(1, 1, 2).sync().group(1).sync()
		b := d.root(2, 1, 2)
		if synced {
			b.sync()
		}
		b.next(3, 1)
		b.zero(4096, b.start(1))
		require.Equal(t, want, d.rescued())
	}
}

// TestRescueReadsOnIfTheVersionOfFRONTIsDamaged has segments of this version.
func TestRescueReadsOnIfTheVersionOfFRONTIsDamaged(t *testing.T) {
	d := newThreeSegments(t)
	d.change("FRONT", 0, frontfile.Size, func(b []byte) { b[8], b[4096+8] = 0, 9 })
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.rescued())
	_, err := FindRepairs(Config{FS: d.fs, Dir: "log"}, 0)
	require.ErrorIs(t, err, segment.ErrVersion)
}

// TestRescueReadsALogAfterAReset has a segment that a reset began. The process died before it wrote
// FRONT.
func TestRescueReadsALogAfterAReset(t *testing.T) {
	d := newDir(t)
	d.root(1, 1, 5).sync()
	d.setFront(4, 1, 1)
	require.Equal(t, "4-5", d.rescued())
	b := d.root(2, 1, 2).sync().group(1)
	require.Equal(t, "1-3", d.rescued())
	b.rot(4096 + 8)
	require.Equal(t, "damage 1-3", d.rescued())
}

// TestRescueReadsTheBestCopy has two files of one segment. One of them is cut short.
func TestRescueReadsTheBestCopy(t *testing.T) {
	for _, cut := range []string{"log/copy", segment.Path("log", 1)} {
		d := newThreeSegments(t)
		src, err := d.fs.Open(d.one.w.Path(), vfs.ReadOnly)
		require.NoError(t, err)
		dst, err := d.fs.Create("log/copy")
		require.NoError(t, err)
		b := make([]byte, d.one.w.Off())
		_, err = src.ReadAt(b, 0)
		require.NoError(t, err)
		_, err = dst.WriteAt(b, 0)
		require.NoError(t, err)
		file, err := d.fs.Open(cut, vfs.ReadWrite)
		require.NoError(t, err)
		require.NoError(t, file.Truncate(d.one.start(1)))
		require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.rescued())
	}
}

// TestRescueReadsEachFileAFewTimes has many segments with the same damage. The time that Rescue takes
// must not rise with the square of their number.
func TestRescueReadsEachFileAFewTimes(t *testing.T) {
	for name, harm := range map[string]func(p *part){
		"header":         func(p *part) { p.zero(0, segment.HeaderSize) },
		"opening":        func(p *part) { p.rot(segment.HeaderSize + 8) },
		"whole segments": func(p *part) { p.zero(0, room) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDir(t)
			parts := []*part{d.root(1, 1, 1).sync()}
			for id := uint64(2); id <= 40; id++ {
				parts = append(parts, parts[id-2].next(id, 1).sync())
			}
			for i := 1; i < len(parts); i += 2 {
				harm(parts[i])
			}
			opened, most := map[string]int{}, 0
			fsys := vfs.Wrap(d.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op == vfs.Open {
					opened[c.Name]++
					most = max(most, opened[c.Name])
				}
				return do(int(c.Size))
			})
			for _, err := range Rescue(Config{FS: fsys, Dir: "log"}) {
				require.NoError(t, err)
			}
			require.LessOrEqual(t, most, 8)
		})
	}
}

// TestRescueReportsALastFileThatVanishes loses the file after Rescue has begun.
func TestRescueReportsALastFileThatVanishes(t *testing.T) {
	d := newThreeSegments(t)
	var last Piece
	for p, err := range Rescue(Config{FS: d.fs, Dir: "log"}) {
		require.NoError(t, err)
		if last = p; p.LSN == 1 {
			d.three.remove()
		}
	}
	require.Equal(t, [2]LSN{8, Unknown}, [2]LSN{last.LSN, last.Last})
}

// TestRescueBesideAWriterFindsNoDamage has a writer that appends two groups, or begins a segment, during
// one of the calls. If that reads the segment, it reads only the first bytes of the groups too early.
func TestRescueBesideAWriterFindsNoDamage(t *testing.T) {
	const ahead = "begin a segment that was made in advance"
	for name, write := range map[string]func(p, ready *part){
		"append": func(p, _ *part) { p.group(1).group(1) },
		"rotate": func(p, _ *part) { p.group(1).sync().seal(p.next(4, 1).sync()) },
		ahead: func(p, ready *part) {
			o := segment.Opening{Prev: p.group(1).sync().w.End(), Irregular: 1}
			require.NoError(p.d, ready.w.Open(o, nil, 0, p.w.End().Last+1, drafts(p.w.End().Last+1, 1, "", false), false))
		},
	} {
		t.Run(name, func(t *testing.T) {
			for at, reached := 1, true; reached; at++ {
				d := newThreeSegments(t)
				calls, ready := 0, (*part)(nil)
				if name == ahead {
					ready = d.ready(4)
				}
				fsys := vfs.Wrap(d.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
					if calls++; calls != at {
						return do(int(c.Size))
					}
					defer write(d.three, ready)
					if early := d.three.w.Off() + segment.GroupHeaderSize - c.Off; c.Name == d.three.w.Path() && early > 0 {
						return do(int(min(early, c.Size)))
					}
					return do(int(c.Size))
				})
				next := LSN(1)
				for p, err := range Rescue(Config{FS: fsys, Dir: "log", Live: true}) {
					require.NoError(t, err)
					require.NotEqual(t, PieceGap, p.Kind, "write before call %d: records %d to %d: %v", at, p.LSN, p.Last, p.Why)
					if p.Kind == PieceRecord {
						require.Equal(t, next, p.LSN)
						next++
					}
				}
				require.GreaterOrEqual(t, next, LSN(12))
				reached = calls >= at
			}
		})
	}
}

// TestRescueTakesTheFirstLSNFromTheOpening leaves nothing else that tells the LSNs of the newest segment.
func TestRescueTakesTheFirstLSNFromTheOpening(t *testing.T) {
	d := newDir(t)
	one := d.root(1, 1, 8).sync()
	two := one.next(2, 2).sync()
	d.setFront(1, 1, 2)
	one.remove()
	two.rot(segment.HeaderSize + 8)
	require.Equal(t, "lost 1-8 9-10", d.rescued())
}
