package engine

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// savedWords returns the values in the member's files whose names have a suffix.
func (n *node) savedWords(suffix string) string {
	var words []string
	for _, name := range n.names("data") {
		if !strings.HasPrefix(name, "a-0.") || !strings.HasSuffix(name, suffix) {
			continue
		}
		data, err := n.disk.ReadFile("data/" + name)
		require.NoError(n.t, err)
		var lines bytes.Buffer
		require.NoError(n.t, DumpDiverged(&lines, bytes.NewReader(data), n.options.Codec))
		for line := range bytes.Lines(lines.Bytes()) {
			var r struct{ Value string }
			require.NoError(n.t, json.Unmarshal(line, &r))
			words = append(words, r.Value)
		}
	}
	return strings.Join(words, " ")
}

func TestAReturningMemberSavesRecordsByTheirOutcome(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(a *node)
		committed string
	}{
		"from the tail": {func(*node) {}, "w=early m=early w=late n=1"},
		"after a trim":  {func(a *node) { require.NoError(a.t, a.log().DropBelow(3)) }, "m=early w=late n=1"},
		"from the runs": {func(a *node) { require.NoError(a.t, a.CompactLog(ctx, "a")) }, "k=1 m=early w=late n=1"},
	} {
		t.Run(name, func(t *testing.T) {
			withManualFleet(t, 1, func(f *fleet) {
				a, b := f.nodes[0], f.standby()
				a.reconfigure(func(c *pb.LogConfig) { c.Compact = true })
				f.app("kept").write("a", "k=1").commit()
				whole, marked := f.app("whole").write("a", "w=early"), f.app("marked").write("a", "m=early")
				aborted := f.app("aborted").write("a", "x=early")
				f.settle()
				b.isolate()
				whole.write("a", "w=late").commit()
				marked.commit()
				aborted.write("a", "x=late").abort().write("a", "n=1").commit()
				test.meanwhile(a)
				aborted.write("a", "x=again").abort().write("a", "o=open")
				time.Sleep(time.Second)

				a.isolate()
				b.connect()
				b.force()
				a.connect()
				f.settle()
				require.Equal(t, test.committed, a.savedWords(".committed.diverged"))
				require.Equal(t, "o=open", a.savedWords(".undecided"))
				require.Len(t, a.divergedFiles("a-0."), 1)
			})
		})
	}
}

func TestATailThatRaftReplacesIsSavedWithoutItsAbortedRecords(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		f.gatherOn(a)
		aborted, open := f.app("aborted").join("a"), f.app("open").join("a")
		f.dropEntries(func(_ string, isMeta bool) bool { return !isMeta })
		for _, x := range []*app{aborted, open} {
			_, err := x.submit(a.Engine, "a", x.next("a", x.Name))
			require.NoError(t, err)
		}
		aborted.abort()
		a.crash()
		f.dropEntries(func(string, bool) bool { return false })
		f.leader() // or a may win the election, and keep its tail
		f.settle()
		a.start()
		f.settle()
		require.Equal(t, "open", a.savedWords(".undecided"))
		require.Empty(t, a.divergedFiles("a-0."))
	})
}
