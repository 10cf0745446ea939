package human

import (
	"path/filepath"
	"strings"
)

// ShellWord returns text as one word of a command that a person pastes into a shell. The verb %q is not enough for that,
// since a shell expands $ and ` between double quotes.
func ShellWord(text string) string {
	needsQuotes := func(r rune) bool {
		isLetterOrDigit := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r > 0x7f
		return !isLetterOrDigit && r != filepath.Separator && !strings.ContainsRune("/:._-+,@%=", r)
	}
	if text != "" && !strings.ContainsFunc(text, needsQuotes) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// ShellCommand joins the words of a command, each as [ShellWord] returns it.
func ShellCommand(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = ShellWord(word)
	}
	return strings.Join(quoted, " ")
}
