package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const patch = `rule: Two follows one.
kills: ./a TestX
says: want 2

--- a/a.go
+++ b/a.go
@@ -1,3 +1,3 @@
 one
-two
+three
 four
`

func TestPatchReplacesItsLines(t *testing.T) {
	m, err := parseMutant("x.patch", patch)
	require.NoError(t, err)
	require.Equal(t, &mutant{file: "x.patch", name: "x", rule: "Two follows one.", pkg: "./a", test: "TestX", says: "want 2",
		files: []filePatch{{"a.go", []hunk{{7, "one\ntwo\nfour\n", "one\nthree\nfour\n"}}}}}, m)
	got, err := m.files[0].apply("zero\none\ntwo\nfour\none\n")
	require.NoError(t, err)
	require.Equal(t, "zero\none\nthree\nfour\none\n", got)
}

func TestPatchThatDoesNotFitExactlyIsRefused(t *testing.T) {
	m, err := parseMutant("x.patch", patch)
	require.NoError(t, err)
	for text, want := range map[string]string{
		"one\ntwo\nfive\n":                      "stand 0 times in a.go",
		"one\n two\nfour\n":                     "stand 0 times",
		"someone\ntwo\nfour\n":                  "stand 0 times",
		"one\ntwo\nfour\none\ntwo\nfour\n":      "stand 2 times",
		"one\ntwo\nfour":                        "stand 0 times",
		"one\nthree\nfour\n(it is there now)\n": "stand 0 times",
	} {
		_, err := m.files[0].apply(text)
		require.ErrorContains(t, err, want, "%q", text)
	}
}

func TestPatchesThatSayTooLittleAreRefused(t *testing.T) {
	for old, wrong := range map[string]string{
		"rule: Two":              "role: Two",
		"./a TestX":              "TestX",
		"says: want 2":           "says:",
		"want 2":                 "want 2\nguard: deadlock",
		"rule: Two follows one.": "rule: a\nrule: b",
		"--- a/a.go":             "diff",
		"+++ b/a.go\n":           "",
		"kills: ./a TestX":       "kills: ./a TestX\nrun: (",
		"says: want 2\n\n":       "says: want 2\n",
	} {
		_, err := parseMutant("x.patch", strings.Replace(patch, old, wrong, 1))
		require.Error(t, err, wrong)
	}
	_, err := parseMutant("x.diff", patch)
	require.Error(t, err)
}
