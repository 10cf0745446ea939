package auth

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// abc is the SHA-256 of "abc".
const abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"

func TestNameMayHaveSeveralTokens(t *testing.T) {
	token, line, err := NewToken("ann")
	require.NoError(t, err)
	known, err := parseTokens([]byte("# staff\r\n\n ann\t" + strings.ToUpper(abc) + " # old\r\n" + line))
	require.NoError(t, err)
	for token, want := range map[string]Principal{token: "user:ann", "abc": "user:ann", abc: ""} {
		p, _ := known.lookup(token)
		require.Equal(t, want, p)
	}
}

func TestNewTokenIsRandomAndChecksTheName(t *testing.T) {
	first, _, _ := NewToken("ann@example.com")
	second, _, _ := NewToken("ann@example.com")
	require.NotEqual(t, first, second)
	for _, name := range []string{"", "a b", "a#b", "a\n", "*", "user:ann", strings.Repeat("a", 129)} {
		_, _, err := NewToken(name)
		require.ErrorContains(t, err, "want 1 to 128 characters")
	}
}

var badTokens = map[string]string{
	" \n":                             "the file is empty",
	"#\ntidemark_SECRET":              "line 2: got 1 field, want 2",
	"ann lee " + abc:                  "line 1: got 3 fields, want 2",
	"ann tidemark_SECRET":             "line 1: got a token, want its SHA-256",
	"ann SECRET":                      "line 1: got a hash of 6 characters, want 64",
	"ann " + abc[:62]:                 "line 1: got a hash of 62 characters, want 64",
	"ann SECRET" + abc[6:]:            "line 1: got a hash with a character other than",
	"SECRET! " + abc:                  "line 1: got an illegal name",
	"ann " + abc + " # scram1=SECRET": "line 1: got cut or damaged SCRAM keys",
	"user:ann " + abc:                 "want the name alone",
	"ann " + abc + "\nbob " + abc:     "line 2: got the same hash as in line 1",

	"ann e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855": "hash of the empty text",
}

func TestBadTokensFileIsExplainedWithoutItsSecrets(t *testing.T) {
	for text, want := range badTokens {
		_, err := parseTokens([]byte(text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "SECRET")
	}
}

func FuzzTokens(f *testing.F) {
	f.Add("# staff\nann " + abc + " # laptop\n")
	_, line, _ := NewToken("ann")
	f.Add(line)
	for text := range badTokens {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		known, err := parseTokens([]byte(text))
		if err != nil {
			require.Regexp(t, `^(line \d+: got|the file is empty).*want`, err.Error())
			return
		}
		for name, list := range known.scram {
			for _, k := range list {
				require.EqualValues(t, "user:"+name, known.byHash[k.token])
			}
		}
		for _, p := range known.byHash {
			require.True(t, strings.HasPrefix(string(p), "user:"))
			require.NoError(t, new(draft).addPrincipal(string(p)), "an ACL can name every user")
		}
	})
}
