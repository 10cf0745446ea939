package partition

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

func TestProposalsPassTheirProducerOnToItsOwner(t *testing.T) {
	m := openOn(t, waltest.New(512))
	owned := func(n int) Conditions { return Conditions{Producer: sequence(uint32(n)).Producer, Owner: 1} }
	m.propose(sequence(0))
	for n := 1; n < 4; n++ {
		m.propose(owned(n))
	}
	for n := range 4 {
		require.True(t, m.propose(owned(n)).Result().Duplicate)
	}
}
