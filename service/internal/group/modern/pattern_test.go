package modern

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPatternPastItsLimitsIsRefused(t *testing.T) {
	require.NoError(t, CheckPattern(strings.Repeat("orders-[0-9]{1,4}|", 100)))
	require.ErrorContains(t, CheckPattern(strings.Repeat("a", maxPattern+1)), "the limit is 2048")
	require.ErrorContains(t, CheckPattern(strings.Repeat("(.*){1000}", 2)), "more than 2500 steps")
	require.ErrorContains(t, CheckPattern("(?=a)"), "unsupported Perl syntax")
	require.ErrorContains(t, CheckPattern("\xff"), "beyond ASCII")
	require.ErrorContains(t, CheckPattern(`(?i)[B-\x{1E942}]`), "beyond ASCII")
}

// FuzzPattern checks that an accepted pattern compiles to a bounded program, and matches as one with anchors does.
func FuzzPattern(f *testing.F) {
	for _, pattern := range []string{"a", "a|ab", "b", ".*?", "a.*", `\Qab`, "(a{2,30}){30}", "^ab$", ""} {
		f.Add(pattern, "ab")
	}
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if CheckPattern(pattern) != nil {
			return
		}
		tree, _ := syntax.Parse(pattern, syntax.Perl)
		anchored, err := regexp.Compile(`\A(?:` + tree.String() + `)\z`)
		if err == nil { // the anchors may exceed a limit of the parser
			require.Equal(t, anchored.MatchString(name), matcherOf(pattern)(name))
		}
		program, _ := syntax.Compile(tree.Simplify())
		require.Less(t, len(program.Inst), 4*maxPatternSteps)
	})
}
