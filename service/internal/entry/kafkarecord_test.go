package entry

import (
	"encoding/binary"
	"testing"
)

func TestShortVarintsDecodeAsLongOnesDo(t *testing.T) {
	for start := range 1 << 16 {
		data := []byte{byte(start), byte(start >> 8), 1}
		for size := range len(data) + 1 {
			want, end := binary.Varint(data[:size])
			f := kafkaFields{data: data[:size], ok: true}
			got := f.varint()
			if int64(got) != want || f.at != end || f.ok != (end > 0) {
				t.Fatalf("got %d and %+v, want %d in %d bytes", got, f, want, end)
			}
		}
	}
}
