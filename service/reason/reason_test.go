package reason

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestEveryReasonHasCodes(t *testing.T) {
	for number, name := range pb.ErrorInfo_Reason_name {
		_, ok := table[Reason(number)]
		require.Equal(t, Reason(number) != None, ok, name)
	}
}

func TestErrorSurvivesTheWire(t *testing.T) {
	sent := New(Conflict, "log %s: %w", "a\xffb", io.EOF).WithExpected(3, 4)
	require.ErrorIs(t, sent, io.EOF)
	require.EqualError(t, sent, "log a\uFFFDb: EOF (CONFLICT)")

	got := FromRPC(fmt.Errorf("wrapped: %w", sent.RPC()))
	require.IsType(t, sent, got)
	require.True(t, proto.Equal(sent.Info, InfoOf(got)))
	require.Equal(t, None, Of(FromRPC(io.EOF)))
}
