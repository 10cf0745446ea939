package main

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

func TestDamageToDroppedRecordsStopsNoCommand(t *testing.T) {
	disk := memfs.NewMem()
	l := must(wal.Open("log", &wal.Options{FS: disk}))
	for lsn := 1; lsn <= 100; lsn++ {
		must(l.Append(fmt.Appendf(nil, "record %d", lsn)))
	}
	require.NoError(t, l.TruncateFront(90))
	require.NoError(t, l.Close())
	file := must(disk.Open(segment.Path("log", 1), vfs.ReadWrite))
	must(file.WriteAt(bytes.Repeat([]byte("junk"), 1000), 5000)) // with the headers of many groups
	require.NoError(t, file.Close())

	for _, c := range []struct{ line, part string }{
		{"verify log", "sound: only dropped records are damaged"},
		{"repair log", "check the disk"},
		{"ls log", "1..100"},
		{"stats -json log", `"last":100,"durable":100,"records":11`},
		{"map -json log", `"last":100,"records"`},
		{"dump log", "record 100"},
		{"cat log 90", "record 90"},
		{"backup log copy", "records 90 to 100"},
		{"restore copy restored", "records 90 to 100"},
		{"diff log restored", "equal"},
		{"truncate -after 95 log", "left: records 90 to 95"},
	} {
		answers(t, disk, c.line, exitSound, c.part)
	}

	require.NoError(t, holdmark.Write(disk, "log", holdmark.Mark{From: 1}))
	answers(t, disk, "verify log", exitCorrupt, "Open succeeds") // its archive needs those records
}
