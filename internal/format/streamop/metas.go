package streamop

import (
	"bytes"
	"iter"
	"maps"
	"slices"
)

// Metas returns the metas of the streams, given all records of a set's log. It passes a record that is no op.
func Metas(records iter.Seq[[]byte]) [][]byte {
	metas := map[uint64][]byte{}
	var o Op
	for record := range records {
		if o.Decode(record) != nil {
			continue
		}
		switch o.Kind {
		case Describe:
			d, err := DecodeDescription(o.Body)
			if _, isKnown := metas[o.Stream]; !isKnown && err == nil {
				metas[o.Stream] = bytes.Clone(d.Meta)
			}
		case Meta:
			metas[o.Stream] = bytes.Clone(o.Body)
		case Delete:
			delete(metas, o.Stream)
		}
	}
	return slices.Collect(maps.Values(metas))
}
