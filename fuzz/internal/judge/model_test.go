package judge

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// judged returns what the judge says of a log that is opened after a report. A report is
// lines joined by commas, see [Report]; a late one begins with "late". A log is
//
//	FIRST: OPERATION.RECORD/RECORDS … [meta OPERATION]
func judged(t *testing.T, report, log string, ending Ending) error {
	t.Helper()
	m := NewModel(1)
	if err := tell(m, report); err != nil {
		return err
	}
	return m.check(viewOf(t, log), ending)
}

func tell(m *Model, report string) error {
	for line := range strings.SplitSeq(report, ", ") {
		note := m.Line
		text, late := strings.CutPrefix(line, "late ")
		if late {
			note = m.LateLine
		}
		if err := note(text); err != nil {
			return err
		}
	}
	return nil
}

func viewOf(t *testing.T, log string) (v view) {
	first, rest, _ := strings.Cut(log, ":")
	_, err := fmt.Sscan(first, &v.First)
	require.NoError(t, err)
	fields := strings.Fields(rest)
	for i := 0; i < len(fields); i++ {
		var id ID
		var at, n int
		if fields[i] == "meta" {
			_, err = fmt.Sscan(fields[i+1], &id)
			require.NoError(t, err)
			v.Meta = meta(id)
			break
		}
		_, err = fmt.Sscanf(fields[i], "%d.%d/%d", &id, &at, &n)
		require.NoError(t, err)
		v.Records = append(v.Records, Op{ID: id, N: n}.Record(at))
	}
	return v
}

func TestJudgeAllowsWhatMayBeLeft(t *testing.T) {
	for _, c := range []struct{ report, log string }{
		{"i 1 a 1 0, a 1 1", "1: 1.0/1"},
		{"i 1 a 1 0", "1:"},
		{"i 1 a 1 0", "1: 1.0/1"},
		{"i 1 a 1 0, i 2 a 1 0, a 2 1", "1: 2.0/1"},
		{"i 1 a 1 0, i 2 a 1 0, a 2 1", "1: 2.0/1 1.0/1"},
		{"i 1 a 1 0, r 1", "1:"},
		{"i 1 m 2 0", "1: 1.0/2 1.1/2 meta 1"},
		{"i 1 m 2 0", "1:"},
		{"i 1 b 3 0, a 1 1, i 2 f 0 3", "3: 1.2/3"},
		{"i 1 b 3 0, i 2 f 0 3", "3: 1.2/3"},
		{"i 1 b 3 0, a 1 1, i 2 f 0 3", "1: 1.0/3 1.1/3 1.2/3"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1", "1: 1.0/3"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1", "1: 1.0/3 1.1/3 1.2/3"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1, u 2, i 3 c 0 0, r 3", "1: 1.0/3"},
		{"i 1 b 3 0, a 1 1, i 2 x 1 1", "1: 1.0/3 2.0/1 meta 2"},
		{"i 1 a 1 0, a 1 1, i 2 R 0 9, a 2 0, i 3 a 1 0", "9: 3.0/1"},
		{"i 1 m 1 0, i 2 a 1 0, a 2 2, i 3 f 0 3, a 3 0", "3: meta 1"},
	} {
		require.NoError(t, judged(t, c.report, c.log, ProcessEnded), "%s: %s", c.report, c.log)
	}
	require.NoError(t, judged(t, "i 1 a 1 0, h 1 1", "1:", PowerCut), "what was not synced may go with the power")
	require.NoError(t, judged(t, "i 1 a 1 0, late a 1 1", "1:", PowerCut), "and what a going disk synced")
	require.NoError(t, judged(t, "i 1 a 1 0, a 1 1, i 2 k 0 0, late a 2 0, i 3 a 1 0, late a 3 1", "1: 3.0/1", PowerCut))
	require.NoError(t, judged(t, "i 1 a 1 0, a 1 1, i 2 k 0 0, late a 2 0, i 3 a 1 0, late a 3 1", "1: 1.0/1", PowerCut))
}

func TestJudgeRefusesWhatMustNotBeLeft(t *testing.T) {
	for _, c := range []struct{ report, log, complaint string }{
		{"i 1 a 1 0, a 1 1", "1:", "lost"},
		{"i 1 a 1 0, h 1 1", "1:", "lost"},
		{"i 1 a 1 0, a 1 1, i 2 s 0 0, a 2 0", "2:", "first LSN"},
		{"i 1 d 1 0, o 1 1, i 2 s 0 0, a 2 0", "1:", "lost"},
		{"i 1 d 1 0, o 1 1, i 2 s 0 0, a 2 0, r 1", "1:", "was durable, and is refused"},
		{"i 1 a 1 0, a 1 2, i 2 a 1 0", "1: 1.0/1", "was said to be at 2"},
		{"i 1 a 1 0, o 1 2, a 1 3", "1: 1.0/1", "ordered at LSN 2"},
		{"i 1 a 1 0, a 1 1", "1: 1.0/1 1.0/1", "as well"},
		{"i 1 a 1 0, a 1 1", "1: 1.0/1 7.0/1", "nobody appended"},
		{"i 1 a 1 0, r 1", "1: 1.0/1", "refused"},
		{"i 1 b 2 0", "1: 1.0/2", "of which others are there"},
		{"i 1 b 2 0", "1: 1.1/2", "not the first"},
		{"i 1 b 2 0", "1: 1.1/2 1.0/2", "not the first"},
		{"i 1 b 2 0, i 2 a 1 0", "1: 1.0/2 2.0/1 1.1/2", "others are there"},
		{"i 1 a 1 0, o 1 1, i 2 a 1 0", "1: 2.0/1 1.0/1", "was said to be"},
		{"i 1 a 1 0, a 1 2, i 2 a 1 0", "1: 2.0/1 1.0/1", "had returned"},
		{"i 1 m 1 0, a 1 1", "1: 1.0/1", "meta"},
		{"i 1 m 1 0, a 1 1, i 2 m 1 0, a 2 2", "1: 1.0/1 2.0/1 meta 1", "meta"},
		{"i 1 m 1 0, a 1 1, i 2 m 1 0", "1: 1.0/1 meta 2", "meta"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1, a 2 0", "1: 1.0/3 1.1/3 1.2/3", "dropped"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1, a 2 0, i 3 a 1 0, a 3 2", "1: 1.0/3", "lost"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1", "1: 1.0/3 1.1/3", "others are there"},
		{"i 1 b 3 0, a 1 1, i 2 k 0 1, r 2", "1: 1.0/3", "others are there"},
		{"i 1 b 3 0, a 1 1, i 2 x 1 1", "1: 1.0/3 2.0/1", "meta"},
		{"i 1 b 3 0, a 1 1, i 2 x 1 1", "1: 1.0/3 meta 2", "others are there"},
		{"i 1 a 1 0, a 1 1, i 2 f 0 2, a 2 0", "1: 1.0/1", "first LSN"},
		{"i 1 a 1 0, a 1 1, i 2 f 0 2, r 2", "2:", "first LSN"},
		{"i 1 a 1 0, a 1 1, i 2 R 0 9, a 2 0", "1: 1.0/1", "first LSN"},
		{"i 1 a 1 0, a 1 1, i 2 c 0 0, a 2 0", "1:", "was durable"},
	} {
		require.ErrorContains(t, judged(t, c.report, c.log, ProcessEnded), c.complaint, "%s: %s", c.report, c.log)
	}
	v := viewOf(t, "1: 1.0/1")
	v.Records[0][headSize+1]++
	m := NewModel(1)
	m.Called(Op{ID: 1, Kind: Append, N: 1})
	require.ErrorContains(t, m.check(v, ProcessEnded), "other bytes")
	require.ErrorContains(t, judged(t, "i 1 a 1 0, a 1 1, late i 2 a 1 0", "1:", PowerCut), "lost", "it was acknowledged in time")
}

func TestJudgeTellsWhatIsLostOrBack(t *testing.T) {
	const (
		acked   = "i 1 b 2 0, a 1 1, i 2 a 1 0, a 2 3"
		two     = "1: 1.0/2 1.1/2"
		three   = two + " 2.0/1"
		metas   = "i 1 m 1 0, a 1 1, i 2 m 1 0"
		pending = "i 1 A 1 0, i 2 A 1 0, i 3 a 1 0, a 3 3, i 4 k 0 1" // two appends have not reported
	)
	for _, c := range []struct{ name, report, log, complaint string }{
		{"all is there", acked, three, ""},
		{"and one that was under way", acked + ", i 3 a 1 0", three + " 3.0/1", ""},
		{"the last one is lost", acked, two, "acknowledged at LSN 3, and is lost"},
		{"two are swapped", acked, "1: 1.1/2 1.0/2 2.0/1", "not the first"},
		{"one is there twice", acked, three + " 2.0/1", "as well"},
		{"a refused one is there", acked + ", i 3 a 1 0, r 3", three + " 3.0/1", "was refused"},
		{"one was never called", acked, three + " 9.0/1", "nobody appended"},
		{"truncated", acked + ", i 3 k 0 2, a 3 0", two, ""},
		{"truncated, and appended again", acked + ", i 3 k 0 2, a 3 0, i 4 a 1 0, a 4 3", two + " 4.0/1", ""},
		{"a truncated one is back", acked + ", i 3 k 0 2, a 3 0", three, "dropped"},
		{"acknowledged during its truncation", acked + ", i 3 A 1 0, i 4 k 0 2, a 3 4, a 4 0", two, ""},
		{"refused during a truncation", acked + ", i 3 A 1 0, i 4 k 0 2, r 3, a 4 0", two, ""},
		{"not reported before a truncation returned", acked + ", i 3 A 1 0, i 4 k 0 2, a 4 0", two, "had no LSN"},
		{"a refused truncation has happened", acked + ", i 3 k 0 2, r 3", two, "lost"},
		{"a running truncation has happened", acked + ", i 3 k 0 2", two, ""},
		{"or has not", acked + ", i 3 k 0 2", three, ""},
		{"it keeps one pending append and drops another", pending, "1: 1.0/1", ""},
		{"it drops too much", pending, "1:", "LSN 1 was durable"},
		{"it drops too little", pending, "1: 1.0/1 2.0/1", "dropped"},
		{"a gap between LSNs", acked + ", i 3 a 1 0, a 3 5, i 4 k 0 2, a 4 0", two, "is at LSN 5, want 4"},
		{"an LSN is given out twice", acked + ", i 3 a 1 0, a 3 3, i 4 k 0 2, a 4 0", two, "is at LSN 3, want 4"},
		{"the front", acked + ", i 3 f 0 2, a 3 0", "2: 1.1/2 2.0/1", ""},
		{"the front is back", acked + ", i 3 f 0 2, a 3 0", three, "the first LSN is 1, want 2"},
		{"the meta is lost", metas, "1: 1.0/1", "the meta is"},
		{"a meta that may have been set", metas, "1: 1.0/1 2.0/1 meta 2", ""},
		{"a meta that nobody set", metas, "1: 1.0/1 meta 3", "the meta is"},
		{"an unknown line", "z 1 1", "1:", `report "z 1 1"`},
	} {
		err := judged(t, c.report, c.log, ProcessEnded)
		if c.complaint == "" {
			require.NoError(t, err, c.name)
		} else {
			require.ErrorContains(t, err, c.complaint, c.name)
		}
	}
}

func TestJudgeKeepsWhatWasFound(t *testing.T) {
	m := NewModel(1)
	require.NoError(t, tell(m, "i 1 a 1 0, a 1 1, i 2 a 1 0, i 3 a 1 0"))
	require.NoError(t, m.check(viewOf(t, "1: 1.0/1 2.0/1"), ProcessEnded))
	require.ErrorContains(t, m.check(viewOf(t, "1: 1.0/1"), ProcessEnded), "LSN 2 was durable")
	require.ErrorContains(t, m.check(viewOf(t, "1: 1.0/1 2.0/1 3.0/1"), ProcessEnded), "nobody appended")
}

func TestJudgeDoesNotGrowWithTheRun(t *testing.T) {
	m := NewModel(1)
	var ids IDs
	var last wal.LSN
	report := func(op Op, first wal.LSN, f fate) {
		op.ID = ids.Next(op.Kind)
		m.Called(op)
		if err := m.returned(op.ID, first, f); err != nil {
			t.Fatal(err)
		}
	}
	heapAfter := func(rounds int) uint64 {
		for range rounds {
			report(Op{Kind: Append, N: 1}, 0, refused)
			report(Op{Kind: Batch, N: 5}, last+1, durable)
			last += 4
			report(Op{Kind: Front, Arg: last - 2}, 0, durable)
			report(Op{Kind: Back, Arg: last}, 0, durable)
		}
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	before := heapAfter(10)
	require.Less(t, heapAfter(10_000), before+100<<10)
	runtime.KeepAlive(m)
}
