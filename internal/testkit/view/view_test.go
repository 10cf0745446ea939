package view

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestViewsShareNothingThatChanges(t *testing.T) {
	v := View{First: 5}.Append("a", "b", "c")
	back := v.TruncateBack(6)
	one, other := back.Append("x"), back.Append("y")
	require.Equal(t, "5 to 7 a+1 b+1 c+1", v.String())
	require.Equal(t, "5 to 7 a+1 b+1 x+1", one.String())
	require.Equal(t, "5 to 7 a+1 b+1 y+1", other.String())
	require.False(t, one.Equal(other))
}

func TestTruncationsStayInTheLog(t *testing.T) {
	v := View{First: 5}.Append("a", "b", "c").WithMeta("m")
	for name, c := range map[string]struct {
		got  View
		want string
	}{
		"front below":   {v.TruncateFront(4), `5 to 7 meta "m" a+1 b+1 c+1`},
		"front":         {v.TruncateFront(7), `7 to 7 meta "m" c+1`},
		"front, all":    {v.TruncateFront(8), `8 to 7 meta "m"`},
		"front, beyond": {v.TruncateFront(9), `9 to 8 meta "m"`},
		"back above":    {v.TruncateBack(8), `5 to 7 meta "m" a+1 b+1 c+1`},
		"back":          {v.TruncateBack(5), `5 to 5 meta "m" a+1`},
		"back, all":     {v.TruncateBack(4), `5 to 4 meta "m"`},
		"back, beyond":  {v.TruncateBack(2), `5 to 4 meta "m"`},
		"reset":         {v.Reset(100), `100 to 99 meta "m"`},
	} {
		require.Equal(t, c.want, c.got.String(), name)
	}
	_, ok := v.At(8)
	require.False(t, ok)
	b, ok := v.At(6)
	require.True(t, ok)
	require.Equal(t, "b", b)
}
