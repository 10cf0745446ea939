package content

import (
	"bytes"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// StreamNames has the names of the streams by their numbers.
type StreamNames map[uint64]string

// StreamNames returns the names of the streams of the set. It reads only the recaps and the ops
// after them. Damage makes it miss names.
func (l Log) StreamNames() StreamNames {
	names := StreamNames{}
	log, err := wal.Open(l.Path, &wal.Options{FS: l.FS, ReadOnly: true, Codec: l.Keys.Codec()})
	if err != nil {
		return names
	}
	defer log.Close()
	for {
		meta := log.Meta()
		whole := names.read(log, meta)
		if whole || bytes.Equal(meta, log.Meta()) { // otherwise the writer has dropped recaps
			return names
		}
	}
}

// read learns the names from the ops that the root in meta leads to. It reports whether it could read
// all since the start of the set.
func (n StreamNames) read(log *wal.Log, meta []byte) bool {
	root, err := streamop.DecodeRoot(meta)
	if err != nil {
		return false
	}
	var o, recap streamop.Op
	whole := true
	for record, err := range log.Records(root.Covered) {
		whole = err == nil
		if whole && o.Decode(record.Data) == nil {
			n.Learn(&o)
		}
	}
	for pos := root.Recap; pos != 0; pos = recap.Arg {
		record, err := log.Read(pos, nil)
		if err != nil || recap.Decode(record) != nil || recap.Kind != streamop.Recap || recap.Arg >= pos {
			return whole && pos < root.Start
		}
		for ops := recap.Body; len(ops) > 0; {
			ops, _ = o.DecodeBrief(ops) // after an error there is no rest
			n.Learn(&o)
		}
	}
	return whole
}

// Learn notes the name in o, if it has one.
func (n StreamNames) Learn(o *streamop.Op) {
	if o.Kind != streamop.Describe {
		return
	}
	if d, err := streamop.DecodeDescription(o.Body); err == nil {
		n[o.Stream] = d.Name
	}
}
