package modern

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode"
)

// A pattern meets the name of each log, so its size has limits. A counted repetition makes many steps of few bytes.
const (
	maxPattern      = 2048 // bytes
	maxPatternSteps = 2500
)

// CheckPattern returns an error unless a member may subscribe with that pattern. The syntax is RE2's, as in Kafka.
func CheckPattern(pattern string) error {
	if len(pattern) > maxPattern {
		return fmt.Errorf("it has %d bytes, and the limit is %d", len(pattern), maxPattern)
	}
	// The parser takes seconds to fold the case of wide ranges.
	if strings.ContainsFunc(pattern, func(r rune) bool { return r > unicode.MaxASCII }) || strings.Contains(pattern, `\x{`) {
		return errors.New(`it has \x{ or a character beyond ASCII, which no name of a log has`)
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return err
	}
	if stepsOf(tree) > maxPatternSteps {
		return fmt.Errorf("it has more than %d steps once its repetitions are written out", maxPatternSteps)
	}
	return nil
}

// stepsOf returns about the size of the compiled pattern. The parser limits the product of nested counts to 1,000.
func stepsOf(tree *syntax.Regexp) int {
	steps := 1
	if tree.Op == syntax.OpLiteral {
		steps = len(tree.Rune)
	}
	for _, part := range tree.Sub {
		steps += stepsOf(part)
	}
	if tree.Op == syntax.OpRepeat {
		steps *= max(tree.Min, tree.Max, 1)
	}
	return steps
}

// matcherOf returns the test whether a pattern matches a whole name. The pattern has passed CheckPattern.
func matcherOf(pattern string) func(name string) bool {
	compiled, err := regexp.Compile(pattern) // anchors around the text would fail after an open \Q
	if err != nil {
		return func(string) bool { return false }
	}
	compiled.Longest()
	return func(name string) bool {
		match := compiled.FindStringIndex(name)
		return match != nil && match[0] == 0 && match[1] == len(name)
	}
}
