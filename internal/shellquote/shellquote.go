// Package shellquote writes the commands that errors and advice print, so that a person can paste them.
package shellquote

import (
	"path/filepath"
	"strings"
)

// Word returns text as one word of a command that a person pastes into a shell. The verb %q is not enough for that,
// since a shell expands $ and ` between double quotes.
func Word(text string) string {
	needsQuotes := func(r rune) bool {
		isLetterOrDigit := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r > 0x7f
		return !isLetterOrDigit && r != filepath.Separator && !strings.ContainsRune("/:._-+,@%=", r)
	}
	if text != "" && !strings.ContainsFunc(text, needsQuotes) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Command joins the words of a command, each as [Word] returns it.
func Command(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Word(word)
	}
	return strings.Join(quoted, " ")
}
