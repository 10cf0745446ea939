package compat

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/manual"
)

var brokenStep = regexp.MustCompile(regexp.QuoteMeta(manual.Broken) + `(.*)`)

// transcriptsPass returns a guard that gives the pages of a release to TestTranscripts in a directory of the work tree.
func transcriptsPass(dir string) guard {
	return func(t *testing.T, release tree) (broken []string) {
		t.Setenv(manual.ReleaseVariable, release.dir)
		t.Setenv("TEST_NIGHT", "") // the same pages run each time, so the same exceptions apply
		failed := goTest(t, work.part(dir), ".", "-count=1", "-run", "^TestTranscripts$")
		for _, f := range failed {
			t.Log(f.output)
			page, isPage := strings.CutPrefix(f.test, "TestTranscripts/")
			steps := brokenStep.FindAllStringSubmatch(f.output, -1)
			if len(steps) == 0 && (isPage || len(failed) == 1) {
				t.Errorf("%s %s fails, and names no command", f.pkg, f.test)
			}
			for _, m := range steps {
				broken = append(broken, page+": "+m[1])
			}
		}
		return broken
	}
}
