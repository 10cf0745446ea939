package outcome

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// entriesOf makes an entry of each word. Its index is its offset:
//
//	x1      a batch of producer x, in transaction 1
//	x1+     the marker of its commit
//	x1-     the marker of its abort
//	(x1)    any of those, compacted
//	plain   a batch outside a transaction
//	gap     an offset that compaction has dropped
//	?x1     an entry that is missing
func entriesOf(words string) (entries []entry.Entry) {
	firsts := map[string]uint64{}
	for i, word := range strings.Fields(words) {
		offset := uint64(i)
		e := entry.Entry{Header: entry.Header{Kind: entry.KindRecords, Count: 1}}
		if text := strings.Trim(word, "()?"); text != "plain" && text != "gap" {
			if _, begun := firsts[text[:2]]; !begun {
				firsts[text[:2]] = offset
			}
			e.Producer = entry.Producer{ID: uint64(text[0]), Epoch: uint32(i)} // an epoch must not matter
			e.Transaction = uint64(text[1] - '0')
			if len(text) > 2 {
				e = entry.Mark(e.Producer, e.Transaction, entry.Marker{Commit: text[2] == '+', First: firsts[text[:2]]})
			}
		}
		e.Base = offset
		e.Compacted = word[0] == '(' || word == "gap"
		if word[0] != '?' {
			entries = append(entries, e)
		}
	}
	return entries
}

func TestTheOutcomeOfEachBatch(t *testing.T) {
	letters := map[Outcome]string{Committed: "c", Aborted: "a", Undecided: "u"}
	for _, test := range []struct{ name, entries, want string }{
		{"markers decide", "x1 y2 plain x1 x1- y2+ x3", "a c c a u"},
		{"an abort ends at its marker", "x1 x1- x2 x2+ x3 x3-", "a c a"},
		{"an empty abort covers nothing", "x1 x1+ x2-", "c"},
		{"a number is used again", "x1 x1- y1 y1+ z1", "a c u"},
		{"a later transaction ends a commit", "x1 gap x2", "c u"},
		{"a compacted batch ends a commit", "x1 (x1)", "c c"},
		{"a later marker ends a commit", "x1 gap (x2-)", "c"},
		{"a compacted marker aborts", "x1 gap (x1-) x2 x2+", "a c"},
		{"another producer ends nothing", "x1 (y2)", "u c"},
		{"the beginning is trimmed", "?x1 ?y2 x1 y2 x1- y2+", "a c"},
		{"damage has taken a marker", "x1 ?x1- x2 x2+", "u c"},
		{"damage has spared the marker", "x1 y2 ?plain x1+ y2-", "c a"},
	} {
		var ledger Ledger
		entries := entriesOf(test.entries)
		for _, e := range entries {
			ledger.Note(e)
		}
		words := strings.Fields(test.entries)
		var got []string
		for _, e := range entries {
			if e.Kind == entry.KindRecords && words[e.Base] != "gap" {
				got = append(got, letters[ledger.Of(e.Header)])
			}
		}
		require.Equal(t, test.want, strings.Join(got, " "), test.name)
	}
}

func TestABatchOutsideTheLedgerIsUndecided(t *testing.T) {
	entries := entriesOf("x1 x1- plain y2")
	var ledger Ledger
	ledger.Note(entries[2])
	require.Equal(t, Undecided, ledger.Of(entries[0].Header))
	require.Equal(t, Undecided, ledger.Of(entries[3].Header))
}
