package tail

import (
	"cmp"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
)

// This file brings FRONT and the meta in line with the codec.
//
// Both get a new key only with the first append or Rotate of a run. Until then the keys of the run
// before still open the log. So a program may find after Open that it has the wrong keys, or the wrong
// log, and has done no harm.

// marked returns FRONT with the codecs and the key that it is to name.
func (t *Tail) marked() frontfile.Front {
	f := t.Codec.Mark(t.front)
	if t.rekeys {
		f.Key = cmp.Or(t.Codec.Key(), f.Key)
	}
	return f
}

// renewedMeta returns the meta for the next segment, or nil. So an old key goes with the old segments.
func (t *Tail) renewedMeta() *codec.Meta {
	if t.rekeys || t.hasPlainMeta() {
		return t.Codec.Renew(t.written.meta)
	}
	return t.written.meta
}

// hasPlainMeta reports whether the log encrypts, and its meta is older than that.
func (t *Tail) hasPlainMeta() bool {
	return t.Codec.IsStale(t.written.meta) && t.written.meta.Codec == 0
}

// rekey lets the next request write the newest key to FRONT. It reports whether the meta lacks that key.
func (t *Tail) rekey() (stale bool) {
	t.rekeys = true
	if t.marked().Key != t.front.Key && len(t.next.Segments) > 0 {
		t.frontDue = time.Now()
	}
	return t.Codec.IsStale(t.written.meta)
}

// declareCodec makes FRONT name all that the codec writes, before any frame has it. A release that does
// not know a slot takes the other one. So declareCodec writes twice, which makes both slots durable.
func (t *Tail) declareCodec() error {
	to := t.frontOf(t.chain.First.Load(), 0)
	if to.Codecs == t.front.Codecs {
		return nil
	}
	if err := t.writeFront(to); err != nil {
		return err
	}
	return t.writeFront(to)
}
