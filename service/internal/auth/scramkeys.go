package auth

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/xdg-go/scram"
)

// SCRAMIterations is the iteration count of all SCRAM keys. It is the least that Kafka's clients
// accept. A token is random, so more would only slow down the clients.
const SCRAMIterations = 4096

// In the tokens file, the SCRAM keys are a word of the comment: keysPrefix, and then these bytes in base64.
//
//	StoredKey and ServerKey of SCRAM-SHA-256   32 bytes each
//	StoredKey and ServerKey of SCRAM-SHA-512   64 bytes each
//	checksum                                    6 bytes
const (
	keysPrefix   = "scram1="
	keysSize     = 2*sha256.Size + 2*sha512.Size
	checksumSize = 6
)

// scramKeys verify that a client knows one token. Nobody can log in with them.
type scramKeys struct {
	token tokenHash
	keys  [keysSize]byte
}

// keyFactors derives the salt from the name. The server sends the salt before it knows the token, so
// all tokens of a name must share it. And an unknown name gets a salt in the same way as a known one.
func keyFactors(name string) scram.KeyFactors {
	salt := sha256.Sum256([]byte("tidemark scram " + name))
	return scram.KeyFactors{Salt: string(salt[:16]), Iters: SCRAMIterations}
}

// formatKeys returns the word with the SCRAM keys of a token.
func formatKeys(name, token string) (string, error) {
	var keys []byte
	for _, hash := range []scram.HashGeneratorFcn{scram.SHA256, scram.SHA512} {
		client, _ := hash.NewClientUnprepped(name, token, "") // only the preparation can fail
		stored, err := client.GetStoredCredentialsWithError(keyFactors(name))
		if err != nil {
			return "", err
		}
		keys = slices.Concat(keys, stored.StoredKey, stored.ServerKey)
	}
	k := scramKeys{sha256.Sum256([]byte(token)), [keysSize]byte(keys)}
	return keysPrefix + base64.StdEncoding.EncodeToString(append(keys, k.checksum(name)...)), nil
}

// parseKeys finds the SCRAM keys in the comment of a line. It returns nil if there are none, or if
// they were made for another name or hash.
func parseKeys(name string, token tokenHash, comment string) (*scramKeys, error) {
	for word := range strings.FieldsSeq(comment) {
		text, marked := strings.CutPrefix(word, keysPrefix)
		if !marked {
			continue
		}
		data, _ := base64.StdEncoding.DecodeString(text)
		if len(data) != keysSize+checksumSize {
			return nil, errors.New("got cut or damaged SCRAM keys, want the line that `tidemark token NAME --line-for TOKEN-FILE` prints")
		}
		if k := (&scramKeys{token, [keysSize]byte(data)}); bytes.Equal(data[keysSize:], k.checksum(name)) {
			return k, nil
		}
	}
	return nil, nil
}

// checksum ties the keys to their line. Otherwise an operator who replaces only the hash would leave
// the old token valid for SCRAM.
func (k *scramKeys) checksum(name string) []byte {
	sum := sha256.Sum256(slices.Concat(k.keys[:], k.token[:], []byte(name)))
	return sum[:checksumSize]
}

// pair returns the keys for the hash function with that size.
func (k *scramKeys) pair(size int) (storedKey, serverKey []byte) {
	keys := k.keys[:]
	if size == sha512.Size {
		keys = keys[2*sha256.Size:]
	}
	return keys[:size], keys[size : 2*size]
}
