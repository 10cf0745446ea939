package raftfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

// These are the bytes of a released sample in adapter/etcdraft/testdata.
const (
	meta = "etcdraft/1\n\x05\x029\x13\x01<\x04<\x1e\x00\x00\x08\x08\x01\x08\x02\x08\x03\x10\x04node 1"
	name = "snapshot-00000000000000000030"
	head = "etcdraft snapshot/1\n\x0e\x0a\x08\x08\x01\x08\x02\x08\x03\x10\x04\x10\x1e\x18\x02"
	file = head + "state 30\xc8\x9f\x94\xfb"
)

func TestNamed(t *testing.T) {
	for meta, want := range map[string]string{
		meta:                                     name,
		strings.Replace(meta, "\x1e", "\x00", 1): "",
		strings.Replace(meta, "/1", "/2", 1):     "",
		meta[len(metaLine):]:                     "",
		meta[:19]:                                "",
		"":                                       "",
	} {
		got, ok := Named([]byte(meta))
		require.Equal(t, want, got, "%q", meta)
		require.Equal(t, want != "", ok)
	}
}

func TestNamedByGroup(t *testing.T) {
	const group = "etcdraft/g1\n\x13\xbc\f\xd2\xc2\xca\x06\xa8"
	numbers := meta[len(metaLine):]
	for meta, want := range map[string]string{
		group + "\x00" + numbers:         name + "-12107587586328673299",
		group + "\x01x" + numbers:        "",
		group + "\x00" + numbers[:8]:     "",
		group + string(make([]byte, 13)): "",
		group:                            "",
		meta:                             "",
	} {
		got, ok := NamedByGroup([]byte(meta))
		require.Equal(t, want, got, "%q", meta)
		require.Equal(t, want != "", ok)
	}
}

func TestCheckEntries(t *testing.T) {
	for _, first := range []segment.LSN{1, 20, 30} { // a Compact may have ended before it wrote the meta
		require.NoError(t, CheckEntries([]byte(meta), first, 60))
	}
	for _, r := range [][2]segment.LSN{{31, 60}, {20, 59}, {20, 61}} {
		require.ErrorContains(t, CheckEntries([]byte(meta), r[0], r[1]), "records 20 to 60")
		require.NoError(t, CheckEntries([]byte("of another program"), r[0], r[1]))
	}
}

func TestIsName(t *testing.T) {
	require.True(t, IsName(name))
	for _, other := range []string{"snapshot-30", name + ".tmp", name[len("snapshot-"):]} {
		require.False(t, IsName(other), other)
	}
}

func TestVerifyFindsEveryCutAndFlip(t *testing.T) {
	require.NoError(t, Verify(name, strings.NewReader(file)))
	require.ErrorIs(t, Verify(nameOf(31), strings.NewReader(file)), segment.ErrCorrupt)
	for at := range len(file) {
		require.ErrorIs(t, Verify(name, strings.NewReader(file[:at])), segment.ErrCorrupt)
		flipped := []byte(file)
		flipped[at] ^= 4
		require.ErrorIs(t, Verify(name, bytes.NewReader(flipped)), segment.ErrCorrupt)
	}
}

func TestVerifyReadsFilesLargerThanItsBuffer(t *testing.T) {
	for _, size := range []int{maxHead - 1, maxHead, maxHead + 1, maxHead + 4, 2*maxHead - 4, 3 * maxHead} {
		b := slices.Concat([]byte(head), bytes.Repeat([]byte{7}, size-len(head)-crc32.Size))
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
		require.NoError(t, Verify(name, iotest.HalfReader(bytes.NewReader(b))), size)

		broken := errors.New("input/output error")
		require.Equal(t, broken, Verify(name, io.MultiReader(bytes.NewReader(b), iotest.ErrReader(broken))))

		b[size/2]++
		require.ErrorIs(t, Verify(name, bytes.NewReader(b)), segment.ErrCorrupt)
	}
}

func FuzzVerify(f *testing.F) {
	f.Add([]byte(file))
	f.Add([]byte(meta))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, ok := Named(b); ok {
			require.Len(t, got, len(name))
		}
		got, ok := NamedByGroup(append([]byte(groupLine), b...))
		require.Equal(t, ok, IsGroupName(got))
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
		require.Equal(t, indexIn(b) == 30, Verify(name, bytes.NewReader(b)) == nil)
	})
}
