package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChangeDuringAPassCausesAnotherOne(t *testing.T) {
	b := newBacklog(t.Context())
	b.noteApplied(1)
	require.True(t, b.TakeRequest())
	b.noteApplied(2)
	b.NotePublished(1)
	require.False(t, b.IsPublished())

	require.True(t, b.TakeRequest())
	b.NotePublished(2)
	require.NoError(t, b.AwaitPublished(t.Context()))
	require.False(t, b.IsPassDue())
}
