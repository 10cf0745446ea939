package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/mounts"
	"github.com/tidemark/tidemark/service/internal/textfile"
	"github.com/tidemark/tidemark/wal"
)

// keysFlag is the flag of the commands that read encrypted files.
type keysFlag struct {
	Keys string `env:"TIDEMARK_KEYS" placeholder:"FILE" predictor:"file" help:"The key file of \"serve --keys\"."`
}

// BeforeResolve refuses an empty value, with which a restore would store plain records. Kong calls it.
func (keysFlag) BeforeResolve(line *kong.Context) error {
	return checkNotEmpty(line, flagNamed(line, "keys"), "", nil)
}

// keyFile is wal.KeyFile for a file that may be in UTF-16.
func keyFile(path string) func() ([]wal.Key, error) {
	return codec.DecodedKeyFile(path, textfile.Decode)
}

// loadKeys returns the codec for a key file, or nil if path is empty. The codec reads plain data too,
// so that an existing server can begin to encrypt.
func loadKeys(path string) (*wal.Codec, error) {
	if path == "" {
		return nil, nil
	}
	c, err := wal.NewCodec(wal.CodecOptions{Keys: keyFile(path), AcceptPlain: true})
	if err != nil {
		return nil, advise(fmt.Errorf("--keys: %w", err), "For a new server, make the file with \"tidemark keys add FILE\". Encrypted data needs its own file.")
	}
	return c, nil
}

// keyInUse returns the id of the key that encrypts.
func keyInUse(c *wal.Codec) string {
	ids := c.KeyIDs()
	return ids[len(ids)-1].String()
}

// parseLostKeys returns the ids of --lost-keys. No error quotes the text, which may be a key.
func parseLostKeys(text string) (ids []segment.KeyID, _ error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		id, err := strconv.ParseUint(word, 16, 32)
		if err != nil || len(word) != 8 {
			return nil, errors.New("--lost-keys wants ids of 8 hexadecimal digits, such as 6e4ef3ee,eedc14e1")
		}
		ids = append(ids, segment.KeyID(id))
	}
	return ids, nil
}

// keyRefusal has the error of the last reload of the key file.
type keyRefusal struct{ atomic.Pointer[error] }

func (r *keyRefusal) Err() error {
	if err := r.Load(); err != nil {
		return *err
	}
	return nil
}

// watchKeys reloads the keys after each SIGHUP, until ctx ends. The check needs the engine, so a signal
// during the start waits until the caller has passed that to opened.
func (s *settings) watchKeys(ctx context.Context, hangups <-chan os.Signal) (opened func(*engine.Engine)) {
	mount := mounts.Of(s.keys)
	refusal := new(keyRefusal)
	s.server.Keys = refusal
	if s.keys == "" {
		return func(*engine.Engine) {}
	}
	watch := func(logs *engine.Engine) {
		for range hangups {
			if ctx.Err() == nil { // otherwise the engine may be closed
				s.reportReload(cmp.Or(logs.ReloadKeys(), mount.Err()), refusal)
			}
		}
	}
	return func(logs *engine.Engine) { go watch(logs) }
}

// reportReload logs the result of a reload. If the file is refused, the status says so until a reload succeeds.
func (s *settings) reportReload(err error, refusal *keyRefusal) {
	if err != nil {
		refusal.Store(new(fmt.Errorf("the key file is refused, and the next start may fail: %w", err)))
		s.server.Logger.Error("the key file is refused; the earlier keys stay in use", "error", err)
		return
	}
	refusal.Store(nil)
	s.server.Logger.Info("reloaded the keys", "file", s.keys, "encrypts", keyInUse(s.engine.Codec))
}

// explainKeys adds the remedy to the error for a missing key.
func explainKeys(err error) error {
	if errors.Is(err, wal.ErrKey) {
		return advise(err, "Pass --keys with a file that has all keys of this data, also the older ones.")
	}
	return err
}

type addKeyCommand struct {
	File string `arg:"" predictor:"file" help:"The file of \"serve --keys\". It is created if there is none."`
}

func (*addKeyCommand) Help() string {
	return `The last key of the file encrypts, and the earlier ones still read their data. A running server takes the new key after SIGHUP. Only its owner can read a new file.

Keep a copy of the file, apart from the data and the backups. Without it, nobody can read them.

Give all members of a cluster the same file, because any of them may serve a backup. If a member lacks the key with which another one encrypts, the cluster runs, but "tidemark status" warns. A new server without that key cannot join: "members add" and "members replace" fail. With --seeds, the server waits, and logs the cause.`
}

func (c *addKeyCommand) Run(t *tool) error {
	var key wal.Key
	rand.Read(key[:])
	if info, err := os.Stat(c.File); err == nil && info.Size() > 0 {
		if _, err := keyFile(c.File)(); err != nil { // it may be another file
			return err
		}
	}
	if err := os.MkdirAll(filepath.Dir(c.File), 0o750); err != nil {
		return err
	} else if err := textfile.AppendLine(c.File, fmt.Sprintf("%x # id %v, made %s", key[:], key.ID(), time.Now().UTC().Format(time.DateOnly)), 0o600); err != nil {
		return err
	}
	keys, err := keyFile(c.File)() // it syncs the directory
	if err != nil {
		return err
	}
	added := struct {
		ID   string `json:"id"`
		Keys int    `json:"keys"`
	}{key.ID().String(), len(keys)}
	next := fmt.Sprintf("start the server with --keys %s", quote(c.File))
	if len(keys) > 1 {
		next = "send SIGHUP to the server, or restart it"
	}
	return t.put(added, "Added key %s to %s, which now has %s.\nCopy the file to a safe place: without it, nobody can read the data or its backups.\nThen %s.",
		added.ID, c.File, count(uint64(len(keys)), "key"), next)
}
