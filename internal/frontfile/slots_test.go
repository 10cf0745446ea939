package frontfile

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func TestSlotsAreReadOneByOne(t *testing.T) {
	b := frontBytes(t)
	slots, err := ReadSlots(bytes.NewReader(b), "FRONT")
	require.NoError(t, err)
	for i, generation := range []uint64{6, 5} {
		require.NoError(t, slots[i].Err)
		require.Equal(t, generation, slots[i].Generation)
		require.Equal(t, oldFront, slots[i].says())
		require.EqualValues(t, i*slotSize, slots[i].Off)
	}

	b[slotSize+frtFirst] ^= 8 // the fields of a damaged slot are there, as they are
	slots, err = ReadSlots(bytes.NewReader(b), "FRONT")
	require.NoError(t, err)
	require.NoError(t, slots[0].Err)
	require.ErrorIs(t, slots[1].Err, segment.ErrCorrupt)
	require.Equal(t, oldFront.First^8, slots[1].First)

	b[frtVersion] = 2
	slots, err = ReadSlots(bytes.NewReader(b[:slotSize+100]), "FRONT")
	require.NoError(t, err)
	require.ErrorIs(t, slots[0].Err, segment.ErrVersion)
	require.ErrorContains(t, slots[1].Err, "at 4196: the file ends inside a slot")
	require.Equal(t, oldFront.Log, slots[1].Log)
	require.True(t, IsFront(b))
	require.False(t, IsFront(b[1:]))
}
