package logdir

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// built is a log that a test writes segment by segment. All that it writes is synced.
type built struct {
	*testing.T
	Dir
}

var builtID = segment.LogID{7}

func newBuilt(t *testing.T) built {
	b := built{t, Dir{memfs.NewMem(), "log"}}
	require.NoError(t, b.FS.Mkdir("log"))
	b.setFront(1, 1, 0)
	return b
}

func (b built) setFront(first segment.LSN, oldest, newest uint64) {
	require.NoError(b, frontfile.Create(b.FS, "log", "log/FRONT", frontfile.Front{Log: builtID, First: first, Oldest: oldest, Newest: newest}))
}

// ready adds a segment without an opening group.
func (b built) ready(id uint64) *segment.Writer {
	w, err := segment.Create(b.FS, "log", segment.Header{Log: builtID, ID: id, Salt: 100 + id, Unit: 8}, 16<<10, nil)
	require.NoError(b, err)
	return w
}

// begin adds a segment with one record. It follows prev, which may have only Last.
func (b built) begin(id uint64, prev segment.Pin) *segment.Writer {
	o := segment.Opening{Irregular: id}
	if prev.ID != 0 {
		o.Prev = prev
	}
	if prev.ID != 0 && prev.ID == id-1 {
		o.Irregular = 1
	}
	w := b.ready(id)
	require.NoError(b, w.Open(o, nil, 0, prev.Last+1, oneRecord(), false))
	require.NoError(b, w.Sync())
	return w
}

// add appends a group with one record, and returns its offset.
func (b built) add(w *segment.Writer) int64 {
	off := w.Off()
	require.NoError(b, w.Write(oneRecord()))
	require.NoError(b, w.Sync())
	return off
}

func oneRecord() []byte {
	return segment.AppendDraft(make([]byte, segment.GroupHeaderSize), segment.TypeRecord, false, bytes.Repeat([]byte("r"), 100))
}

func (b built) spoil(w *segment.Writer, off int64) {
	_, err := w.File().WriteAt([]byte("spoiled"), off)
	require.NoError(b, err)
}

// survey returns a survey in which the file of each segment is open.
func (b built) survey() *Survey {
	s, err := b.Survey()
	require.NoError(b, err)
	for _, h := range s.Segments {
		_, err := s.Open(h)
		require.NoError(b, err)
	}
	return s
}

// plan examines all segments.
func (b built) plan() *recovery.Plan {
	p, err := recovery.Examine(recovery.Config{FS: b.FS, Dir: b.Path, Full: true})
	require.NoError(b, err)
	return p
}

// scanned returns a scan of the whole file that has ended.
func scanned(h *Head) *segment.Scanner {
	sc := new(segment.Scanner)
	sc.Start(&h.File, h.Size)
	for sc.Next() != segment.StepEnd {
	}
	return sc
}

// isArranged checks the place of each file. If Examine accepts the log, it must find the same segments.
func (b built) isArranged(want string, lacking ...uint64) {
	b.Helper()
	s := b.survey()
	var places []string
	var live []uint64
	for _, h := range s.Segments {
		place := "spare"
		switch {
		case h.Dead:
			place = "dead"
		case h.Foreign:
			place = "foreign"
		case h.Parted:
			place = "parted"
		case slices.Contains(s.Live, h):
			place = "live"
			live = append(live, h.ID)
		}
		places = append(places, fmt.Sprint(h.ID, " ", place))
	}
	require.Equal(b, want, strings.Join(places, ", "))
	require.Equal(b, lacking, s.Lacking)
	if p := b.plan(); p.Refusal() == nil {
		require.Equal(b, p.Chain, live)
		require.Equal(b, p.Report.First, s.First)
	}
}

func TestTruncationsAndResetsLeaveDeadFiles(t *testing.T) {
	b := newBuilt(t)
	second := b.begin(2, b.begin(1, segment.Pin{}).End())
	truncated := second.End()
	b.add(second)
	b.begin(3, second.End())
	b.isArranged("1 live, 2 live, 3 live")
	b.begin(4, truncated)
	b.ready(5)
	b.isArranged("1 live, 2 live, 3 dead, 4 live, 5 spare")
	b.setFront(2, 2, 4)
	b.isArranged("1 dead, 2 live, 3 dead, 4 live, 5 spare")
	b.begin(6, segment.Pin{Last: 99})
	b.isArranged("1 dead, 2 dead, 3 dead, 4 dead, 5 dead, 6 live")
}

func TestLostSegmentPartsTheOneBefore(t *testing.T) {
	b := newBuilt(t)
	second := b.begin(2, b.begin(1, segment.Pin{}).End())
	b.begin(3, second.End())
	b.spoil(second, segment.HeaderSize)
	b.isArranged("1 parted, 2 live, 3 live", 2)
	require.NoError(t, b.FS.Remove(second.Path()))
	b.isArranged("1 parted, 3 live", 2)
}

func TestSegmentWithAnotherSaltIsForeign(t *testing.T) {
	b := newBuilt(t)
	pin := b.begin(1, segment.Pin{}).End()
	pin.Salt++
	b.begin(2, pin)
	b.isArranged("1 foreign, 2 live", 1)
}

func TestHeadAndExamineAgreeOnWhatIsTorn(t *testing.T) {
	for group, isTorn := range []bool{false, true} {
		b := newBuilt(t)
		w := b.begin(1, segment.Pin{})
		groups := []int64{b.add(w), b.add(w)}
		b.spoil(w, groups[group]+100)
		h := b.survey().Segments[0]
		require.Equal(t, isTorn, h.IsEnd(scanned(h)))
		require.Equal(t, isTorn, b.plan().Refusal() == nil)
	}
}

func TestExtentOfSealedActiveAndUnusedSegments(t *testing.T) {
	b := newBuilt(t)
	first := b.begin(1, segment.Pin{})
	end := first.End()
	second := b.begin(2, end)
	require.NoError(t, first.Seal(second.End(), 1))
	b.ready(3)
	heads := b.survey().Segments
	for i, want := range []Extent{
		{Used: end.Length, Last: 1, Sealed: true},
		{Used: second.Off(), Last: 2},
		{Used: segment.HeaderSize, Unused: true},
	} {
		heads[i].End = nil // the scan must find the same
		for _, h := range []*Head{b.survey().Segments[i], heads[i]} {
			got, err := h.Extent()
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
}

func TestFailedReadIsNoEndOfASegment(t *testing.T) {
	b := newBuilt(t)
	b.begin(1, segment.Pin{})
	h := b.survey().Segments[0]
	require.NoError(t, h.ReaderAt.(io.Closer).Close())
	require.False(t, h.IsEnd(scanned(h)))
	h.Parted = true
	require.False(t, h.IsEnd(scanned(h)))
}
