package migrate

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// The snapshot file of version 1, with little-endian numbers:
//
//	field    type
//	magic    8 bytes
//	lsn      u64      the last record that is in the map
//	count    u64      number of entries
//	entries           {lsn u64, key length u32, value length u32, key, value}
//	length   u64      of everything before, in bytes
//	checksum u32      CRC-32C of everything before
const (
	magic       = "KVSNAP1\n"
	headerSize  = 24
	entrySize   = 16 // without key and value
	trailerSize = 12
)

var le = binary.LittleEndian

func parseSnapshot(text []byte) (*engine.Table, error) {
	size := len(text) - trailerSize
	if size < headerSize {
		return nil, fmt.Errorf("it has %d bytes, want at least %d", len(text), headerSize+trailerSize)
	}
	if string(text[:len(magic)]) != magic {
		return nil, fmt.Errorf("it begins with %q, want %q", text[:len(magic)], magic)
	}
	if got, want := crc32.Checksum(text[:size+8], crc32.MakeTable(crc32.Castagnoli)), le.Uint32(text[size+8:]); got != want {
		return nil, fmt.Errorf("its checksum is %08x, want %08x", got, want)
	}
	t := engine.NewTable()
	rest := text[headerSize:size]
	for len(rest) >= entrySize {
		value := entrySize + uint64(le.Uint32(rest[8:]))
		end := value + uint64(le.Uint32(rest[12:]))
		if end > uint64(len(rest)) {
			break
		}
		key := string(rest[entrySize:value])
		t.Entries[key] = engine.Entry{Key: key, Value: string(rest[value:end]), LSN: wal.LSN(le.Uint64(rest))}
		rest = rest[end:]
	}
	if count := le.Uint64(text[16:]); count != uint64(len(t.Entries)) || len(rest) > 0 {
		return nil, fmt.Errorf("it has %d entries and %d more bytes, want %d entries", len(t.Entries), len(rest), count)
	}
	last := le.Uint64(text[8:])
	t.Summary = engine.Summary{Keys: len(t.Entries), Changes: last, Last: wal.LSN(last)}
	return t, nil
}
