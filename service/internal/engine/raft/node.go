package raft

import (
	"context"
	"fmt"
	"log/slog"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// nodeStorage is the etcd.Storage through which raft reads a group's log. It adds the present configuration,
// and lets the group decide when a follower gets old entries.
type nodeStorage struct {
	*raftLog
	group *Group
}

func (s nodeStorage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hard, _, err := s.storage.durable().InitialState()
	s.abortIfUnexpected(err)
	return hard, confState(s.group.members.conf), err
}

func (s nodeStorage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	// A leader's raft reads applied entries only for a follower.
	if lo <= s.applied.index && s.group.node.BasicStatus().RaftState == etcd.StateLeader {
		return s.group.readOldEntries(lo, hi, maxSize)
	}
	return s.raftLog.Entries(lo, hi, maxSize)
}

func (s nodeStorage) Snapshot() (*raftpb.Snapshot, error) {
	snapshot, err := s.group.snapshotToSend()
	s.abortIfUnexpected(err)
	return snapshot, err
}

// logger passes the lines of etcd's raft on. They are details, since the group logs its own events.
type logger struct{ *slog.Logger }

func (l logger) Debug(...any)                {}
func (l logger) Debugf(string, ...any)       {}
func (l logger) Info(v ...any)               { l.Infof("%s", fmt.Sprint(v...)) }
func (l logger) Warning(v ...any)            { l.Info(v...) }
func (l logger) Error(v ...any)              { l.Info(v...) }
func (l logger) Fatal(v ...any)              { l.Panic(v...) }
func (l logger) Panic(v ...any)              { panic(fmt.Sprint(v...)) }
func (l logger) Warningf(f string, v ...any) { l.Infof(f, v...) }
func (l logger) Errorf(f string, v ...any)   { l.Infof(f, v...) }
func (l logger) Fatalf(f string, v ...any)   { l.Panicf(f, v...) }
func (l logger) Panicf(f string, v ...any)   { panic(fmt.Sprintf(f, v...)) }

func (l logger) Infof(f string, v ...any) {
	if l.Enabled(context.Background(), slog.LevelDebug) {
		l.Logger.Debug("raft: " + fmt.Sprintf(f, v...))
	}
}
