package client_test

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

func TestNewRefusesBadAddressesAndOptions(t *testing.T) {
	for _, address := range []string{"", "host", ":1", "ftp://host:1", "http://", "http://u:p@host", "host:1?x", "host:x"} {
		requireReason(t, reason.Invalid, errorOf(client.New(address, nil)))
	}
	for _, o := range []client.Options{
		{BatchBytes: -1}, {BufferBytes: -1}, {Ack: 9}, {Producer: "p", NoIdempotence: true},
		{TLS: new(tls.Config), Token: "line\n"},
	} {
		requireReason(t, reason.Invalid, errorOf(client.New("host:1", &o)))
	}
	requireReason(t, reason.Invalid, errorOf(client.New("http://host:1", &client.Options{TLS: new(tls.Config)})))
}

func TestTokenNeedsTLS(t *testing.T) {
	for _, address := range []string{"127.0.0.1:1", "http://localhost:1", "HTTP://host"} {
		require.ErrorContains(t, errorOf(client.New(address, &client.Options{Token: "secret"})), "a token needs TLS")
	}
	connect(t, "https://host", &client.Options{Token: "secret"})
	connect(t, "[::1]:1", &client.Options{Token: "secret", TLS: new(tls.Config)})
}

func TestPlainTokenSaysWhereATokenMayGo(t *testing.T) {
	for address, near := range map[string]bool{"127.0.0.1:1": true, "[::1]:1": true, "http://LocalHost": true, "host:1": false, "localhost.example:1": false} {
		connect(t, address, &client.Options{Token: "secret", PlainToken: client.Anywhere})
		if options := (&client.Options{Token: "secret", PlainToken: client.Loopback}); near {
			connect(t, address, options)
		} else {
			require.ErrorContains(t, errorOf(client.New(address, options)), "a token needs TLS")
		}
	}
}

func TestAdminCallsManageLogs(t *testing.T) {
	ctx := t.Context()
	c := connect(t, start(t, nil).URL, nil)
	requireReason(t, reason.LogExists, errorOf(c.CreateLog(ctx, "l", nil)))
	require.Len(t, must(c.UpdateLog(ctx, "l", &client.LogConfig{Partitions: 2})).Partitions, 2)
	put(t, c.Log("l").Partition(1), "a", "b")
	require.EqualValues(t, 0, must(c.Log("l").Partition(0).Offsets(ctx)).HighWatermark)
	require.EqualValues(t, 2, must(c.Log("l").Partition(1).Offsets(ctx)).HighWatermark)
	require.Len(t, must(c.Log("l").Partition(1).Read(ctx, 0, &client.ReadOptions{MaxRecords: 1})).Records, 1)
	requireReason(t, reason.BeyondEnd, errorOf(c.Log("l").Partition(0).Read(ctx, 1, nil)))
	require.Len(t, must(c.ListLogs(ctx, "l")), 1)
	require.NoError(t, c.DeleteLog(ctx, "l"))
	requireReason(t, reason.NoSuchLog, c.DeleteLog(ctx, "l"))
	require.NotEmpty(t, must(c.Status(ctx)).ServerId)
}

func TestGzipShrinksRequests(t *testing.T) {
	p := newProxy(t, start(t, nil).Addr)
	p.cutAfter(up, 10_000)
	log := connect(t, p.address, &client.Options{Gzip: true}).Log("l")
	value := strings.Repeat("x", 100_000)
	put(t, log, value)
	require.Equal(t, value, string(must(log.Read(t.Context(), 0, nil)).Records[0].Value))
	_, cuts := p.counts()
	require.Zero(t, cuts)
}

func TestCloseEndsAllCallsAndGoroutines(t *testing.T) {
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	require.Empty(t, contents(t, s)) // The server has started its goroutines, except perhaps Kafka's.
	before := goleak.IgnoreCurrent()
	kafka := goleak.IgnoreAnyFunction("github.com/tidemark/tidemark/service/internal/kafka.Serve")
	c := connect(t, p.address, &client.Options{NoIdempotence: true})
	log := c.Log("l")
	put(t, log, "0")
	tailed := make(chan error)
	go func() {
		for _, err := range log.Tail(t.Context(), client.From(0), nil) {
			tailed <- err
		}
	}()
	require.NoError(t, <-tailed)
	p.hold(up)
	sent := putAsync(t, log, "held")[0]
	p.awaitHeld("held")
	queued := putAsync(t, log, "queued")[0]

	require.ErrorContains(t, c.Close(), "2 appends")
	require.NoError(t, c.Close())
	requireReason(t, reason.UnknownOutcome, errorOf(sent.Wait(t.Context())))
	for _, err := range []error{
		<-tailed, errorOf(queued.Wait(t.Context())), errorOf(log.Append(t.Context(), record("x"))),
		errorOf(c.Log("m").Append(t.Context(), record("x"))), errorOf(c.Status(t.Context())), c.DeleteLog(t.Context(), "l"),
	} {
		require.Equal(t, client.ErrClosed, err)
	}
	p.each(func(l *link) { l.to[up].Close() })                                                                 // The proxy keeps this side of a held link open.
	flusher := goleak.IgnoreAnyFunction("github.com/tidemark/tidemark/wal/internal/commit.(*flusher).run") // of the server
	goleak.VerifyNone(t, before, kafka, flusher)
}
