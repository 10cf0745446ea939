package words

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/recovery"
)

func TestGapsAreInPlainWords(t *testing.T) {
	for want, p := range map[string]recovery.Piece{
		"missing: record 5":         {LSN: 5, Last: 5},
		"missing: records 5 to 7":   {LSN: 5, Last: 7},
		"but no LSN is missing":     {LSN: 5, Last: 4},
		"from LSN 5 on, if there w": {LSN: 5, Last: recovery.Unknown},
	} {
		require.Contains(t, Gap(p), want)
	}
}
