package oracle

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// historyOf returns a history of appends with these outcomes. Their records are a, b, c and so on.
func historyOf(t *testing.T, outcomes ...outcome) *History {
	h := NewHistory(View{First: 1})
	for i, result := range outcomes {
		var err error
		if result < open {
			err = wal.ErrNoSpace
		}
		n := h.Begin(Append.Of(string(rune('a' + i))))
		require.NoError(t, h.end(n, result, err))
	}
	return h
}

// words returns each view as its records in brackets, sorted.
func words(allowed Allowed) string {
	var list []string
	for _, v := range allowed {
		list = append(list, "("+strings.Join(v.Records, "")+")")
	}
	slices.Sort(list)
	return strings.Join(slices.Compact(list), "")
}

func TestBoundsFollowFromTheOutcomes(t *testing.T) {
	for _, c := range []struct {
		outcomes        []outcome
		powerLoss, kill string
	}{
		{[]outcome{durable, handed, open}, "(a)(ab)(abc)", "(ab)(abc)"},
		{[]outcome{open, durable}, "(ab)", "(ab)"},
		{[]outcome{durable, lost, open}, "(a)(ac)", "(a)(ac)"},
		{[]outcome{durable, uncleared}, "(a)(ab)", "(a)(ab)"},
		{[]outcome{uncleared, handed}, "()(a)(b)", "(b)"},
		{[]outcome{doubtful, durable}, "(ab)(b)", "(ab)(b)"},
		{[]outcome{unordered, unordered}, "()(a)(ab)(b)(ba)", "()(a)(ab)(b)(ba)"},
	} {
		bounds := historyOf(t, c.outcomes...).Bounds()
		require.Equal(t, c.powerLoss, words(bounds.AfterPowerLoss()), "%v", c.outcomes)
		require.Equal(t, c.kill, words(bounds.AfterKill()), "%v", c.outcomes)
	}
}

func TestLieVoidsOnlyLaterPromises(t *testing.T) {
	h := historyOf(t, durable, durable)
	require.Equal(t, "(a)(ab)", words(h.AfterLie(1)))
	h.Durable(h.Begin(TruncateFront.To(2)))
	require.Equal(t, "()(a)(ab)(b)", words(h.AfterLie(1)))
}

func TestTruncateSavedIsDurableWithoutTheAppendsBeforeIt(t *testing.T) {
	h := historyOf(t, handed, handed, handed)
	n := h.begin(step{op: TruncateSaved.To(3), sparing: sparesAny})
	require.Equal(t, "(abc)(bc)(c)", words(h.Bounds().AfterKill()))
	require.Error(t, h.endSaved(n, 4))
	require.NoError(t, h.endSaved(n, 2))
	require.NoError(t, h.end(n, handed, nil))
	require.Equal(t, "()(b)(bc)", words(h.Bounds().AfterPowerLoss()))
	require.Equal(t, "(bc)", words(h.Bounds().AfterKill()))
}

func TestNoAppendSurvivesAnEarlierLoss(t *testing.T) {
	h := historyOf(t, open, open)
	require.NoError(t, h.end(1, lost, wal.ErrNoSpace))
	require.Error(t, h.end(2, durable, nil))

	require.Error(t, historyOf(t, open, durable).end(1, lost, wal.ErrNoSpace))
}

func TestUnknownOutcomeUndoesNoCertainOne(t *testing.T) {
	h := historyOf(t, open, open)
	require.NoError(t, h.end(1, lost, wal.ErrNoSpace))
	require.ErrorContains(t, h.end(2, uncleared, wal.ErrUnknownOutcome), "operation 1 is lost")

	require.ErrorContains(t, historyOf(t, handed).end(1, uncleared, wal.ErrUnknownOutcome), "operation 1 is handed")
}
