package raft

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/service/internal/entry"
)

var command = entry.Entry{Header: entry.Header{Kind: entry.KindCommand}, Payload: make([]byte, 100)}.Append(nil)

// appendAfter returns an append with one command, from a leader that has committed 10 entries.
func appendAfter(group, index uint64) Message {
	return Message{group, &raftpb.Message{Index: &index, Commit: new(uint64(10)), Entries: []*raftpb.Entry{{Data: command}}}}
}

// released returns the group of each message that one tick releases.
func released(throttle *copyThrottle, rate int64) (groups []uint64) {
	throttle.tick(rate, func(m Message) {
		groups = append(groups, m.Group)
	})
	return groups
}

func TestCopiesDrainOneAfterTheOtherAtTheRate(t *testing.T) {
	var throttle copyThrottle
	var first, second backlog
	rate := 2 * int64(len(command))
	for _, index := range []uint64{1, 2, 1, 3} { // the third is a repeated probe
		require.True(t, throttle.hold(&first, appendAfter(1, index), rate))
	}
	require.True(t, throttle.hold(&second, appendAfter(2, 1), rate))
	for _, want := range [][]uint64{{1, 1}, {1}, {2}, nil} {
		require.Equal(t, want, released(&throttle, rate))
	}
}

func TestOnlyOldEntriesWaitForTheRate(t *testing.T) {
	var throttle copyThrottle
	var b backlog
	throttle.hold(&b, appendAfter(1, 1), 1)
	require.Len(t, released(&throttle, 1), 1, "a message above the rate passes")
	require.False(t, throttle.hold(&b, appendAfter(1, 10), 1))
	require.True(t, throttle.hold(&b, appendAfter(1, 9), 1))
	require.Empty(t, released(&throttle, 1), "later ticks pay for the first message")
	require.Len(t, released(&throttle, 0), 1, "without a limit")
}
