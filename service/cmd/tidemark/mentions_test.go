package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/manual"
)

func TestCommandsAndFlagsOfTheManualExist(t *testing.T) {
	mentions := manual.Mentions(t, "tidemark")
	require.NotEmpty(t, mentions)
	lowerCase := regexp.MustCompile(`^[a-z]+$`)
	for _, m := range mentions {
		var command []string
		for _, word := range m.Words {
			if !lowerCase.MatchString(word) {
				break // a flag or a placeholder
			}
			command = append(command, word)
		}
		if m.Words[0] != "help" {
			command = append(command, "--help")
		}
		help := tidemark(command...).ok(t)
		for _, name := range m.Flags() {
			require.Regexp(t, ` (--?|--\[no-\])`+name+`[=, ]`, help, m)
		}
	}
}
