package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

func keyed() *client.Record { return &client.Record{Key: []byte("bob")} }

// firstOfTail returns the first step of a tail.
func firstOfTail(t *testing.T, log *client.Log, start client.Start) (*client.Record, error) {
	for r, err := range log.Tail(t.Context(), start, nil) {
		return r, err
	}
	return nil, nil
}

// errorsOf makes each call that concerns a whole partition, or a key.
func errorsOf(t *testing.T, log *client.Log) []error {
	ctx := t.Context()
	return []error{
		errorOf(log.Append(ctx, record("plain"), keyed())), errorOf(log.AppendAsync(ctx, keyed())), errorOf(log.AppendCopy(ctx, nil, keyed())),
		errorOf(log.Read(ctx, 0, nil)), errorOf(log.Offsets(ctx)), errorOf(firstOfTail(t, log, client.Earliest())), errorOf(log.Trim(ctx, 1)),
	}
}

func TestCallsMustNameOneOfSeveralPartitions(t *testing.T) {
	log := connect(t, start(t, &client.LogConfig{Partitions: 2}).Addr, nil).Log("l")
	put(t, log, "without a key")
	for i, err := range errorsOf(t, log) {
		require.ErrorIs(t, err, client.ErrSeveralPartitions, i)
	}
	require.Len(t, must(log.Partition(0).Read(t.Context(), 0, nil)).Records, 1)
	for i, err := range errorsOf(t, log.Partition(0)) {
		require.NoError(t, err, i)
	}
}

func TestAWriterOfKeysNoticesThatItsLogHasGrown(t *testing.T) {
	c := connect(t, start(t, nil).Addr, nil)
	must(c.Log("l").Append(t.Context(), keyed()))
	must(c.UpdateLog(t.Context(), "l", &client.LogConfig{Partitions: 2}))
	put(t, c.Log("l"), "its answer has the number")
	require.ErrorIs(t, errorOf(c.Log("l").Append(t.Context(), keyed())), client.ErrSeveralPartitions)
}

func TestAnEmptyNameIsNoLog(t *testing.T) {
	c := connect(t, start(t, nil).Addr, nil)
	put(t, c.Log("default"), "0", "1")
	all := append(errorsOf(t, c.Log("")), errorsOf(t, c.Log("").Partition(0))...)
	for _, err := range append(all, errorOf(c.Log("").Append(t.Context(), record("v"))), c.CommitOffsets(t.Context(), "g", &client.GroupOffset{Offset: 1})) {
		requireReason(t, reason.Invalid, err)
	}
	require.Len(t, must(c.Log("default").Read(t.Context(), 0, nil)).Records, 2)
}

func TestALoopOfReadNoticesAReplacedLog(t *testing.T) {
	c, ctx := connect(t, start(t, nil).Addr, nil), t.Context()
	log := c.Log("l")
	put(t, log, numbers(3)...)
	must(log.Read(ctx, 0, nil))
	require.NoError(t, c.DeleteLog(ctx, "l"))
	must(c.CreateLog(ctx, "l", nil))
	put(t, log, numbers(4)...)

	for _, reader := range []*client.Log{log, log, log.Uncommitted(), log.Partition(0), c.Log("l")} {
		requireReason(t, reason.NoSuchLog, errorOf(reader.Read(ctx, 3, nil)))
		requireReason(t, reason.NoSuchLog, errorOf(firstOfTail(t, reader, client.From(3))))
	}
	require.Len(t, must(log.Read(ctx, 0, nil)).Records, 4)
	require.Len(t, must(log.Read(ctx, 3, nil)).Records, 1)
}
