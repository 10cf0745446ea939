package unhash

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"
)

func noise(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // never fails
	return b
}

func TestHashRunsBackwards(t *testing.T) {
	for n := range 200 {
		data := noise(3, n)
		v, whole := newLanes(), n&^31
		v.write(data[:whole])
		merged := v.merge()
		if whole == 0 {
			merged = prime5
		}
		require.Equal(t, merged+uint64(n), undoTail(xxhash.Sum64(data), data[whole:]), n)
		for i := whole - 8; i >= 0; i -= 8 {
			v[i/8%4] = unstep(v[i/8%4], binary.LittleEndian.Uint64(data[i:]))
		}
		require.Equal(t, newLanes(), v)
	}
}

func TestSearchFindsTheEndOfEachLane(t *testing.T) {
	for n := 32; n < 32*100; n += 32 {
		var v lanes
		v.write(noise(1, n))
		for i, end := range v {
			damaged := v
			damaged[i] = 5
			require.Contains(t, damaged.ends(i, v.merge(), end*prime2>>33, 1), end)
		}
	}
}
