package raft

import (
	"log/slog"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/internal/entry"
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

func TestElectionsTakeNoRoomInTheLineForFiles(t *testing.T) {
	l := NewLoop(func(uint64, []Message) {}, func(err error) { t.Error(err) })
	g, err := l.OpenFileless(Config{ID: 1, Self: 1}, "unused", etcdraft.Options{}, Fileless{Save: func([]byte) error { return nil }})
	require.NoError(t, err)
	defer g.Close()
	_, err = g.storage.SaveAsync(firstWrite())
	require.NoError(t, err)
	require.NoError(t, g.Sync())
	require.Zero(t, l.bytesInLine.Load(), "elections fill the line for good")
}

func TestOnlyCandidatesWithoutFilesArePatient(t *testing.T) {
	var p patience
	campaign := func(term uint64, hasFiles bool) (ticks int) {
		status := etcd.BasicStatus{HardState: &raftpb.HardState{Term: &term}}
		status.RaftState = etcd.StateCandidate
		p.observe(status, hasFiles, 0)
		return p.until
	}
	require.Zero(t, campaign(1, false))
	require.Equal(t, electionTicks, campaign(2, false))
	require.Zero(t, campaign(3, true), "a partition with records waits for its failover")
}

// firstWrite returns the update of a new leader.
func firstWrite() etcdraft.Update {
	one := new(uint64(1))
	return etcdraft.Update{
		HardState: &raftpb.HardState{Term: one, Vote: one, Commit: one},
		Entries:   new(raftLog).append([]*raftpb.Entry{{Index: one, Term: one}}),
	}
}

func FuzzBareState(f *testing.F) {
	f.Add(new(bareState).after(firstWrite()).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := decodeBare(data)
		if err != nil {
			return
		}
		_, err = s.Term(s.commit)
		require.NoError(t, err)
		if entries, err := s.Entries(1, s.last()+1, math.MaxUint64); err == nil {
			require.Len(t, entries, int(s.last()))
		}
		again, err := decodeBare(s.encode())
		require.NoError(t, err)
		require.Equal(t, s.encode(), again.encode())
	})
}
