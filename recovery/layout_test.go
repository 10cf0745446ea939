package recovery

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// arranged returns the heads of all segments, with open files, and their layout.
func (d *dir) arranged() (heads []*Head, l Layout) {
	for _, name := range d.names() {
		id, ok := segment.ParseName(name)
		if !ok {
			continue
		}
		file, err := d.fs.Open(segment.Path("log", id), vfs.ReadOnly)
		require.NoError(d, err)
		info, err := file.Stat()
		require.NoError(d, err)
		h := &Head{File: segment.File{ReaderAt: file}, ID: id, Size: info.Size}
		h.Header, h.HeaderErr = segment.ReadHeader(file, name, id)
		if h.HeaderErr == nil {
			h.OpeningErr = h.ReadFirst(h.Size)
		}
		heads = append(heads, h)
	}
	return heads, Arrange(d.front, heads)
}

// scannedOldest returns the oldest segment, and a scan of its whole file that has ended.
func (d *dir) scannedOldest() (*Head, *segment.Scanner) {
	heads, _ := d.arranged()
	sc := new(segment.Scanner)
	sc.Start(&heads[0].File, heads[0].Size)
	for sc.Next() != segment.StepEnd {
	}
	return heads[0], sc
}

// isArranged checks the place of each file. If Examine accepts the log, it must find the same segments.
func (d *dir) isArranged(want string, lacking ...uint64) {
	d.Helper()
	heads, l := d.arranged()
	var places []string
	var live []uint64
	for _, h := range heads {
		place := "spare"
		switch {
		case h.Dead:
			place = "dead"
		case h.Foreign:
			place = "foreign"
		case h.Parted:
			place = "parted"
		case slices.Contains(l.Live, h):
			place = "live"
			live = append(live, h.ID)
		}
		places = append(places, fmt.Sprint(h.ID, " ", place))
	}
	require.Equal(d, want, strings.Join(places, ", "))
	require.Equal(d, lacking, l.Lacking)
	if p := d.plan(Strict); p.Refusal() == nil {
		require.Equal(d, p.Chain, live)
		require.Equal(d, p.Report.First, l.First)
	}
}

func TestTruncationsAndResetsLeaveDeadFiles(t *testing.T) {
	d := newDir(t)
	second := d.root(1, 1, 2).sync().next(2, 2).sync()
	second.next(3, 2).sync()
	d.isArranged("1 live, 2 live, 3 live")
	second.pinned(second.at(3), 4, 1).sync()
	d.ready(5)
	d.isArranged("1 live, 2 live, 3 dead, 4 live, 5 spare")
	d.setFront(3, 2, 4).isArranged("1 dead, 2 live, 3 dead, 4 live, 5 spare")
	d.root(6, 100, 1).sync()
	d.isArranged("1 dead, 2 dead, 3 dead, 4 dead, 5 dead, 6 live")
}

func TestLostSegmentPartsTheOneBefore(t *testing.T) {
	d := newDir(t)
	second := d.root(1, 1, 2).sync().next(2, 2).sync()
	second.next(3, 2).sync()
	second.rot(segment.HeaderSize)
	d.isArranged("1 parted, 2 live, 3 live", 2)
	second.remove()
	d.isArranged("1 parted, 3 live", 2)
}

func TestSegmentWithAnotherSaltIsForeign(t *testing.T) {
	d := newDir(t)
	first := d.root(1, 1, 2).sync()
	pin := first.at(2)
	pin.Salt++
	first.pinned(pin, 2, 1).sync()
	d.isArranged("1 foreign, 2 live", 1)
}

func TestHeadAndExamineAgreeOnWhatIsTorn(t *testing.T) {
	for group, isTorn := range map[int]bool{1: false, 2: true} {
		d := newDir(t)
		d.root(1, 1, 1).sync().group(1).sync().group(1).tear(group, 1)
		h, sc := d.scannedOldest()
		require.Equal(t, isTorn, h.IsEnd(sc))
		require.Equal(t, isTorn, d.plan(Strict).Refusal() == nil)
	}
}

func TestExtentOfSealedActiveAndUnusedSegments(t *testing.T) {
	d := newDir(t)
	first := d.root(1, 1, 2).sync()
	second := first.next(2, 1).sync()
	first.seal(second)
	d.ready(3)
	heads, _ := d.arranged()
	for i, want := range []Extent{
		{Used: first.ends[0], Last: 2, Sealed: true},
		{Used: second.ends[0], Last: 3},
		{Used: segment.HeaderSize, Unused: true},
	} {
		got, err := heads[i].Extent()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestRestOfAFileIsZerosItsEndOrInvalid(t *testing.T) {
	for want, change := range map[RestKind]func(*part){
		RestZeros:   func(*part) {},
		RestEnded:   func(p *part) { p.next(2, 1) },
		RestNone:    func(p *part) { p.cut(p.ends[1]) },
		RestInvalid: func(p *part) { p.tear(1, 1) },
	} {
		d := newDir(t)
		change(d.root(1, 1, 1).sync().group(1))
		h, sc := d.scannedOldest()
		rest, err := h.Rest(sc)
		require.NoError(t, err)
		require.Equal(t, want, rest.Kind)
	}
}

func TestEmptyFileIsUnusedUnlessFrontNamesIt(t *testing.T) {
	for newest, want := range []Remains{RemainsUnused, RemainsNone} {
		d := newDir(t)
		d.ready(1)
		heads, _ := d.setFront(1, 1, uint64(newest)).arranged()
		var got []Remains
		Walk(d.front, slices.Values([]uint64{1}), func(l Link) *segment.Pin {
			remains, err := l.Remains(&heads[0].File, heads[0].Size)
			require.NoError(t, err)
			got = append(got, remains)
			return nil
		})
		require.Equal(t, []Remains{want}, got)
	}
}

func TestFailedReadIsNoEndOfASegment(t *testing.T) {
	d := newDir(t)
	d.root(1, 1, 1).sync().group(1)
	heads, _ := d.arranged()
	h := heads[0]
	h.Parted = true
	require.NoError(t, h.ReaderAt.(io.Closer).Close())
	var sc segment.Scanner
	sc.Start(&h.File, h.Size)
	require.Equal(t, segment.StepEnd, sc.Next())
	require.False(t, h.IsEnd(&sc))
}
