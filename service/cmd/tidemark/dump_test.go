package main

import (
	"bufio"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/entry"
)

func TestDumpNamesCodecAndCompression(t *testing.T) {
	kafka := make([]byte, 70)
	kafka[22] = byte(entry.LZ4) // the low byte of the attributes
	for _, c := range []struct {
		header     entry.Header
		payload    []byte
		text, json string
	}{
		{entry.Header{Codec: entry.Protobuf, Compression: entry.Zstd}, kafka[:9],
			"offsets 0 to 2, protobuf, 9 bytes of zstd\n", `"codec":"protobuf","compacted":false,"compression":"zstd"`},
		{entry.Header{Codec: entry.Kafka, Compacted: true}, kafka,
			"offsets 0 to 2, compacted, kafka, 70 bytes of lz4\n", `"codec":"kafka","compacted":true,"compression":"lz4"`},
		{entry.Header{Compacted: true}, nil,
			"offsets 0 to 2, compacted, no records\n", `"codec":"none","compacted":true,"compression":"none"`},
	} {
		c.header.Kind, c.header.Count = entry.KindRecords, 3
		for want, json := range map[string]bool{c.text: false, c.json: true} {
			var out strings.Builder
			tool := &tool{out: bufio.NewWriter(&out), json: json}
			require.NoError(t, tool.putEntry(nil, 1, entry.Entry{Header: c.header, Payload: c.payload}))
			require.NoError(t, tool.out.Flush())
			require.Contains(t, out.String(), want)
		}
	}
}

// A running or killed server has no checkpoint with the new start.
func TestDumpSkipsRecordsThatWereTrimmedAfterTheLastCheckpoint(t *testing.T) {
	s := connect(t)
	tidemark("append", "a").ok(t)
	tidemark("append", "b", "c").ok(t)
	tidemark("trim", "--before", "2").ok(t)
	require.Equal(t, "c\n", tidemark("dump", s.Options.Engine.Dir, "--values").ok(t))
}
