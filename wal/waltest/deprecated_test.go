package waltest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestAnOpenFileIsAFile(t *testing.T) {
	disk := waltest.New(512)
	created, err := disk.Create("state")
	require.NoError(t, err)
	f, ok := created.(*waltest.File)
	require.True(t, ok)
	_, err = f.Write([]byte("saved"))
	require.NoError(t, err)
	require.NoError(t, f.Close())
	got, err := disk.ReadFile("state")
	require.NoError(t, err)
	require.Equal(t, "saved", string(got))
}

func TestTheLogCallsNoWriteSync(t *testing.T) {
	disk := waltest.New(512)
	disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.WriteSync }})
	l, err := wal.Open("log", &wal.Options{FS: disk.FS()})
	require.NoError(t, err)
	_, err = l.Append([]byte("record"))
	require.NoError(t, err)
	require.NoError(t, l.Close())
	require.Zero(t, disk.Matched())
	require.Equal(t, "writesync a 4096+512", waltest.Call{Op: waltest.WriteSync, Name: "a", Off: 4096, Size: 512}.String())
}
