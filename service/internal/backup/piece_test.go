package backup

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// The tests of package engine cover the rest of this package, with a real server.

func withChecksum(object []byte) []byte {
	return binary.LittleEndian.AppendUint64(bytes.Clone(object), xxhash.Sum64(object))
}

func TestANewerFormatIsNoDamage(t *testing.T) {
	_, err := decode("piece", withChecksum([]byte("tidemark backup 2\n")))
	require.Equal(t, reason.Unsupported, reason.Of(err))
}

func TestACursorHasAtMostThePositionsOfAServer(t *testing.T) {
	position := []byte{14<<3 | 2, 0}
	_, err := DecodeCursor(bytes.Repeat(position, 1<<16))
	require.NoError(t, err)
	_, err = DecodeCursor(bytes.Repeat(position, 1<<17))
	require.Error(t, err)
}

func FuzzDecode(f *testing.F) {
	seed := encode(&pb.BackupPiece{Cursor: []byte{1 << 3, 1}, Data: []byte{0}})
	f.Add(seed[:len(seed)-checksumSize])
	f.Fuzz(func(t *testing.T, object []byte) {
		p, err := decode("piece", withChecksum(object))
		if err != nil {
			require.Contains(t, []reason.Reason{reason.Corrupt, reason.Unsupported}, reason.Of(err))
			return
		}
		again, err := decode("piece", encode(p.Stored))
		require.NoError(t, err)
		require.Equal(t, string(p.Stored.Data), string(again.Stored.Data))
	})
}
