package compat

import (
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// importsExist returns a guard that wants each private package of the core that a part of a release imports. A program
// may combine that part with a newer core. Its tests count too, since go mod tidy loads them.
func importsExist(part string) guard {
	imports := regexp.MustCompile(`"` + regexp.QuoteMeta(rootModule) + `/((?:internal|fuzz)/[\w/]+)"`)
	unpublished := regexp.MustCompile(`^(bench|prometheus/check)/`)
	return func(t *testing.T, release tree) (missing []string) {
		if !release.has(part) {
			return nil
		}
		var wanted []string
		for _, name := range slices.DeleteFunc(release.part(part).files(t, `\.go$`), unpublished.MatchString) {
			for _, m := range imports.FindAllStringSubmatch(read(t, release.path(part, name)), -1) {
				wanted = append(wanted, m[1])
			}
		}
		require.NotEmpty(t, wanted, "the guard finds nothing in %s", release.name)
		slices.Sort(wanted)
		for _, pkg := range slices.Compact(wanted) {
			if !work.has(pkg) || len(work.part(pkg).files(t, `^[^/]*\.go$`)) == 0 {
				missing = append(missing, pkg+": removed")
			}
		}
		return missing
	}
}
