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
	names := map[Role]string{RoleLast: "last", RoleEarlier: "earlier", RoleBeyond: "beyond", anyRole: "any"}
	files := map[FileState]string{FileSound: "sound", FileHeaderless: "headerless", FileAbsent: "absent", FileShort: "short"}
	facts := map[fact]string{either: "-", yes: "yes", no: "no"}
	actions := map[Action]string{Keep: "keep", Rewrite: "rewrite", Cut: "cut", RewriteAndCut: "rewrite, cut", Remove: "remove", Refuse: "refuse"}
	return fmt.Sprintf("//\t%-4s%-8s%-11s%-5s%-5s%-7s%-9s%-13s%s", r.Label, names[r.role], files[r.file],
		facts[r.below], facts[r.torn], facts[r.sealed], facts[r.unproved], actions[r.Action], r.Why)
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
