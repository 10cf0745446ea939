package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestAppendFitsItsBatchesToTheLimitOfAProxy(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c, err := client.New(s.BehindProxy(300), nil)
	require.NoError(t, err)
	defer c.Close()
	var batch []line
	for n := uint64(1); n <= 200; n++ {
		batch = append(batch, line{Listed: plain.Listed{Record: &client.Record{Value: fmt.Append(nil, n)}}, number: n})
	}
	a := &appender{ctx: t.Context(), log: c.Log("default")}
	require.NoError(t, a.appendLines(batch))
	require.EqualValues(t, 200, a.Lines)
	require.Equal(t, numbers(200), tidemark("read", "--values", "-s", s.Addr).ok(t))
}

func TestAppendNamesTheProxyThatRefusesALine(t *testing.T) {
	proxy := connect(t).BehindProxy(300)
	piped(strings.Repeat("x", 400), "append", "-f", "-", "--server", proxy).fails(t, 1, "a proxy has refused", "everything from line 1 on")
}
