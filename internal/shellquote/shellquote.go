// Package shellquote writes the commands that errors and advice print, so that a person can paste them.
package shellquote

import (
	"runtime"
	"strings"
	"unicode"
)

// Word returns text as one word of a command that a person pastes into a shell. The verb %q is not enough for that,
// since a shell expands $ and ` between double quotes. On Windows the shell is cmd.exe or PowerShell.
func Word(text string) string {
	if runtime.GOOS == "windows" {
		return windowsWord(text)
	}
	return posixWord(text)
}

func posixWord(text string) string {
	if isPlain(text, "/:._-+,@%=") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// PowerShell takes typographic quotes for plain ones. Between single quotes, each kind of those is written twice.
const (
	singleQuotes = "'‘’‚‛"
	doubleQuotes = `"“”„`
)

// windowsWord quotes for both cmd.exe and PowerShell. They have only double quotes in common, between which each expands
// other characters. A word with one of those is quoted for PowerShell alone.
func windowsWord(text string) string {
	switch {
	case isPlain(text, `\/:._-+=`):
		return text
	case strings.ContainsAny(text, doubleQuotes+"$`%\n"):
		for _, quote := range singleQuotes {
			text = strings.ReplaceAll(text, string(quote), string(quote)+string(quote))
		}
		return "'" + text + "'"
	}
	last := text[len(strings.TrimRight(text, `\`)):] // a single backslash would escape the quote
	return `"` + text + last + `"`
}

// isPlain reports whether text is a word of letters, digits and those signs.
func isPlain(text, signs string) bool {
	needsQuotes := func(r rune) bool {
		return !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) && !strings.ContainsRune(signs, r)
	}
	return text != "" && !strings.ContainsFunc(text, needsQuotes)
}

// Command joins the words of a command, each as [Word] returns it.
func Command(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Word(word)
	}
	return strings.Join(quoted, " ")
}
