package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"strings"
	"time"
)

// tokenPrefix makes a token easy to recognize, for people and for scanners of secrets.
const tokenPrefix = "tidemark_"

const wantTokenName = "1 to 128 characters of a-z A-Z 0-9 . _ @ + -"

var tokenName = regexp.MustCompile(`^[a-zA-Z0-9._@+-]{1,128}$`)

// NewToken returns a token with at least 128 random bits, and its line for the tokens file, without
// a newline. The token identifies the principal "user:" + name. The line does not reveal the token.
//
// A name has 1 to 128 characters of a-z A-Z 0-9 . _ @ + -. Any other name is an error.
func NewToken(name string) (token, line string, err error) {
	token = tokenPrefix + rand.Text()
	if line, err = TokenLine(name, token); err != nil {
		return "", "", err
	}
	return token, line, nil
}

// TokenLine returns the line that [NewToken] returns with that token. Use it to replace a line that
// has no SCRAM keys.
func TokenLine(name, token string) (string, error) {
	if !tokenName.MatchString(name) {
		return "", fmt.Errorf("auth: got the name %q, want %s", name, wantTokenName)
	} else if token == "" {
		return "", errors.New("auth: the token is empty")
	}
	keys, err := formatKeys(name, token)
	if err != nil {
		return "", fmt.Errorf("auth: SCRAM keys: %w", err)
	}
	return fmt.Sprintf("%s %x # %s", name, sha256.Sum256([]byte(token)), keys), nil
}

type tokenHash = [sha256.Size]byte

type tokens struct {
	byHash   map[tokenHash]Principal
	scram    map[string][]scramKeys // by name
	mostKeys int                    // the length of the longest list in scram
	digest   uint64
}

// lookup compares only hashes. So its duration does not depend on how close a guess is to a token.
func (t *tokens) lookup(token string) (Principal, bool) {
	p, ok := t.byHash[sha256.Sum256([]byte(token))]
	return p, ok
}

var errEmptyTokens = errors.New(`the file is empty, want lines of "name sha256hex"; ` +
	`to accept no token, write a comment such as "# none"`)

// emptyFor is how long the tokens stay in force while their file is empty or missing. An editor empties or moves it for a moment.
const emptyFor = 5 * time.Second

// A tokenSource revokes all tokens if its file stays empty or missing: somebody has then removed the last line, or the file.
type tokenSource struct {
	source[tokens]
	emptySince time.Time // under the owner's lock; zero unless the last reload has found the file empty or missing
}

func (s *tokenSource) reload(logger *slog.Logger) error {
	err := s.source.reload(logger)
	if !errors.Is(err, errEmptyTokens) && !errors.Is(err, fs.ErrNotExist) {
		s.emptySince = time.Time{}
		return err
	}
	if s.emptySince.IsZero() {
		s.emptySince = time.Now()
	}
	if time.Since(s.emptySince).Round(time.Second) < emptyFor { // a server reloads about once a second
		return err
	}
	if s.contents != nil {
		s.Store(new(tokens))
		s.contents = nil
		logger.Error("the tokens file stays empty or missing, so every token is refused", "file", s.paths[0])
	}
	return fmt.Errorf("%w; until then every token is refused, and a start would fail", err)
}

// parseTokens never quotes the file in an error: a bad line may hold a token that was pasted by
// mistake, and errors go to the log.
func parseTokens(data []byte) (*tokens, error) {
	text := string(data)
	if strings.TrimSpace(text) == "" {
		return nil, errEmptyTokens
	}
	t := &tokens{byHash: map[tokenHash]Principal{}, scram: map[string][]scramKeys{}}
	lineOf := map[tokenHash]int{}
	n := 0
	for line := range strings.Lines(text) {
		n++
		line, comment, _ := strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		p, hash, err := parseTokenLine(fields)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if first, ok := lineOf[hash]; ok {
			return nil, fmt.Errorf("line %d: got the same hash as in line %d, want each token once", n, first)
		}
		t.byHash[hash], lineOf[hash] = p, n
		name := fields[0]
		if keys, err := parseKeys(name, hash, comment); err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		} else if keys != nil {
			t.scram[name] = append(t.scram[name], *keys)
			t.mostKeys = max(t.mostKeys, len(t.scram[name]))
		}
	}
	t.digest = digestOf(t.entries())
	return t, nil
}

func parseTokenLine(fields []string) (Principal, tokenHash, error) {
	if len(fields) != 2 {
		return "", tokenHash{}, fmt.Errorf(`got %s, want 2: "name sha256hex"`, count(len(fields), "field"))
	}
	name, digits := fields[0], fields[1]
	hash, err := hex.DecodeString(digits)
	switch {
	case strings.HasPrefix(name, sourceToken+":"):
		err = errors.New(`got a name that starts with "user:", want the name alone`)
	case !tokenName.MatchString(name):
		err = errors.New("got an illegal name, want " + wantTokenName)
	case strings.HasPrefix(digits, tokenPrefix):
		err = errors.New("got a token, want its SHA-256 as 64 hex digits")
	case len(digits) != 2*sha256.Size:
		err = fmt.Errorf("got a hash of %s, want 64 hex digits", count(len(digits), "character"))
	case err != nil:
		err = errors.New("got a hash with a character other than 0-9 a-f, want 64 hex digits")
	case tokenHash(hash) == sha256.Sum256(nil): // a script has hashed a variable that was not set
		err = errors.New("got the hash of the empty text, want the hash of a token")
	default:
		return Principal(sourceToken + ":" + name), tokenHash(hash), nil
	}
	return "", tokenHash{}, err
}
