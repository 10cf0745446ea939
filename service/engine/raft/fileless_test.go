package raft

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/entry"
)

func TestFollowerDropsRecordsWhileTooManyWaitForFiles(t *testing.T) {
	l := NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) })
	open := func(id uint64) *Group {
		c := Config{ID: id, Self: 1, Logger: slog.New(slog.DiscardHandler)}
		g, err := l.OpenFileless(c, "unused", etcdraft.Options{}, Fileless{}) // it never gets a turn
		require.NoError(t, err)
		return g
	}
	waiting, other := open(1), open(2)
	header := entry.Header{Kind: entry.KindRecords, Codec: entry.Protobuf, Term: 1, Count: 1}
	data := entry.Entry{Header: header, Payload: make([]byte, 1<<20)}.Append(nil)
	records := &raftpb.Message{Entries: []*raftpb.Entry{{Data: data}}}
	for range maxBytesInLine >> 20 {
		require.True(t, other.takeRoomForAppend(records))
		_, err := waiting.storage.SaveAsync(etcdraft.Update{Entries: records.Entries})
		require.NoError(t, err)
	}
	require.False(t, other.takeRoomForAppend(records), "the line has no limit")
	require.True(t, other.takeRoomForAppend(&raftpb.Message{Entries: []*raftpb.Entry{{}}}))
	require.NoError(t, waiting.Close())
	require.True(t, other.takeRoomForAppend(records))
}
