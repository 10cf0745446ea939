package replica

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal/files"
)

func TestLongestLogNameFitsInTheNameOfItsDivergedFile(t *testing.T) {
	c := &pb.LogCommand{LogId: math.MaxUint64, Log: strings.Repeat("x", 249)}
	require.LessOrEqual(t, len(divergedFile(c, math.MaxUint16, summary{first: math.MaxUint64}, committedSuffix)+files.TempSuffix), 255)
}
