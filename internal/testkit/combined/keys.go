package combined

import (
	"encoding/hex"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
)

// newCodec returns the codec of the history, with the keys that the function returns. It may be nil.
func (h *history) newCodec(keys func() []wal.Key) *wal.Codec {
	var o wal.CodecOptions
	if len(h.keys) > 0 {
		o.Keys = func() ([]wal.Key, error) { return keys(), nil }
	}
	switch {
	case h.compresses && h.tool != nil:
		o.Compressor = h.tool.Compressor
	case h.compresses:
		o.Compressor = codectest.Runs{}
	}
	if o.Keys == nil && o.Compressor == nil {
		return nil
	}
	c, err := wal.NewCodec(o)
	h.must(err)
	return c
}

// codecFrom returns a codec that lacks the first n keys.
func (h *history) codecFrom(n int) *wal.Codec {
	return h.newCodec(func() []wal.Key { return h.keys[n:] })
}

// keysFlag returns the arguments that give walctl all keys.
func (h *history) keysFlag() []string {
	if len(h.keys) == 0 {
		return nil
	}
	var text []byte
	for _, key := range h.keys {
		text = append(hex.AppendEncode(text, key[:]), '\n')
	}
	path := filepath.Join(h.scratch, "keys")
	h.must(os.WriteFile(path, text, 0o600))
	return []string{"-keys", path}
}

func (h *history) rotateKey() {
	if len(h.keys) == 0 {
		return
	}
	h.keys = append(h.keys, wal.Key{byte(len(h.keys) + 1)})
	h.must(h.codec.Reload())
	if h.oneIn(2) {
		h.rotate()
	}
}

// retireKeys follows the manual. The program must then start with the newest key alone.
func (h *history) retireKeys() {
	if len(h.keys) == 0 || h.shape.HasFiles {
		return
	}
	h.rotateKey()
	if set := h.program.Set(); set != nil {
		h.must(set.Rewrite(h.t.Context()))
	} else {
		h.appendToAll() // a log without a segment keeps the key in FRONT
		h.rotate()
		h.dropAll()
		h.save()
	}
	h.retired = len(h.keys) - 1
	h.kill()
	h.start()
	h.checks["retired key"]++
}
