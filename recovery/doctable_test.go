package recovery

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// lineOf returns a row of the table as the package comment has it.
func lineOf(r rule) string {
	names := map[segmentRole]string{roleLast: "last", roleEarlier: "earlier", roleBeyond: "beyond", anyRole: "any"}
	files := map[fileState]string{fileSound: "sound", fileHeaderless: "headerless", fileAbsent: "absent", fileShort: "short"}
	facts := map[fact]string{either: "-", yes: "yes", no: "no"}
	actions := map[action]string{actKeep: "keep", actRewrite: "rewrite", actCut: "cut", actRewriteAndCut: "rewrite, cut", actRemove: "remove", actRefuse: "refuse"}
	return fmt.Sprintf("//\t%-4s%-8s%-11s%-5s%-5s%-7s%-9s%-13s%s", r.label, names[r.role], files[r.file],
		facts[r.below], facts[r.torn], facts[r.sealed], facts[r.unproved], actions[r.action], r.why)
}

// TestTableIsThatOfThePackageComment, row by row: conditions, action and reason.
func TestTableIsThatOfThePackageComment(t *testing.T) {
	comment, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	var want, got []string
	for _, r := range table {
		want = append(want, lineOf(r))
	}
	for line := range strings.Lines(string(comment)) {
		if strings.HasPrefix(line, "//\t@") {
			got = append(got, strings.TrimRight(line, "\n"))
		}
	}
	require.Equal(t, want, got)
}
