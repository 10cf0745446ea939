package queuefmt

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// The sizes in the file LEDGER, in bytes.
const (
	SlotSize = MaxSize + 4096
	FileSize = 2 * SlotSize

	SlotHeaderSize = 12
)

// NoSlot is the place of a ledger that is in no slot.
const NoSlot = -1

// EncodeSlot returns the first bytes of a slot with that ledger. It is valid while the log has that meta.
func EncodeSlot(meta, ledger []byte) []byte {
	b := binary.LittleEndian.AppendUint64(nil, checksum(meta, ledger))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(ledger)))
	return append(b, ledger...)
}

func checksum(meta, ledger []byte) uint64 {
	h := xxhash.NewWithSeed(xxhash.Sum64(meta))
	_, _ = h.Write(ledger) // it never fails
	return h.Sum64()
}

// Newest returns the ledger that counts, and its slot or NoSlot. file has the bytes of LEDGER, and may be short. The errors are
// those of [ParseLedger].
func Newest(meta, file []byte) (newest Ledger, slot int, err error) {
	newest, err = ParseLedger(meta)
	if err != nil {
		return Ledger{}, NoSlot, err
	}
	slot = NoSlot
	for i := range 2 {
		encoded := ledgerIn(meta, file[min(i*SlotSize, len(file)):])
		if encoded == nil {
			continue
		}
		l, err := ParseLedger(encoded)
		if err != nil {
			return Ledger{}, NoSlot, err
		}
		if l.Serial > newest.Serial {
			newest = l
			slot = i
		}
	}
	return newest, slot, nil
}

// ledgerIn returns nil unless b begins with a valid slot.
func ledgerIn(meta, b []byte) []byte {
	if len(b) < SlotHeaderSize {
		return nil
	}
	size := binary.LittleEndian.Uint32(b[8:])
	rest := b[SlotHeaderSize:]
	if size > MaxSize || int(size) > len(rest) || checksum(meta, rest[:size]) != binary.LittleEndian.Uint64(b) {
		return nil
	}
	return rest[:size]
}
