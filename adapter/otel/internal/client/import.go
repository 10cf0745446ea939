package client

import (
	"encoding/binary"
	"slices"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal/files"
)

// The keys under which older collectors keep the state of a queue. The present one reads them if metadataKey is absent.
const (
	legacyReadKey       = "ri"
	legacyWriteKey      = "wi"
	legacyDispatchedKey = "di"
)

// Source is the old storage of a client.
type Source struct {
	Keys []string
	Get  func([]store.Op) error // fills in the values

	// SendsAll says that the storage is of this extension. There, the queue also sends the items that its metadata lacks.
	SendsAll bool
}

// Import is [store.Import] for the data of a client. Of a queue, it leaves out the items that the collector would
// never send from the old storage, and returns their number. file_storage keeps such items after a failed deletion.
func Import(on files.FS, dir string, opts store.Options, old Source) (leftovers int, err error) {
	m, isQueue, err := old.queueState()
	if err != nil {
		return 0, err
	}
	if !isQueue {
		return 0, store.Import(on, dir, opts, old.Keys, nil, old.Get)
	}

	keys := []string{metadataKey}
	var strays []string
	dispatched := slices.Sorted(slices.Values(m.dispatched))
	for _, key := range old.Keys {
		n, isItem := store.Number(key)
		_, isDispatched := slices.BinarySearch(dispatched, n)
		switch {
		case key == metadataKey:
		case isItem && n < m.read && (isDispatched || old.SendsAll):
			strays = append(strays, key)
		case !isItem, m.read <= n && n < m.write, isDispatched, old.SendsAll:
			keys = append(keys, key)
		default:
			leftovers++
		}
	}
	return leftovers, store.Import(on, dir, opts, keys, strays, func(ops []store.Op) error {
		err := old.Get(ops)
		for i := range ops {
			if ops[i].Key == metadataKey && len(ops[i].Value) == 0 { // coverItems does not read the legacy keys
				ops[i].Value = m.encode()
			}
		}
		return err
	})
}

// queueState returns the metadata of the source. ok is false if the source has none that says which items are queued.
func (s Source) queueState() (m metadata, ok bool, err error) {
	ops := []store.Op{{Key: metadataKey}, {Key: legacyReadKey}, {Key: legacyWriteKey}, {Key: legacyDispatchedKey}}
	if err := s.Get(ops); err != nil {
		return m, false, err
	}
	if len(ops[0].Value) > 0 {
		m, ok = decodeMetadata(ops[0].Value)
	} else {
		m, ok = decodeLegacy(ops[1].Value, ops[2].Value, ops[3].Value)
	}
	return m, ok && m.read <= m.write, nil
}

// decodeLegacy takes the values of the legacy keys. The indexes have 8 bytes each. The list begins with their count in 4 bytes.
func decodeLegacy(read, write, list []byte) (m metadata, ok bool) {
	if len(read) != 8 || len(write) != 8 || len(list) != 0 && len(list)%8 != 4 {
		return m, false
	}
	m.read = binary.LittleEndian.Uint64(read)
	m.write = binary.LittleEndian.Uint64(write)
	for off := 4; off < len(list); off += 8 {
		m.dispatched = append(m.dispatched, binary.LittleEndian.Uint64(list[off:]))
	}
	return m, true
}
