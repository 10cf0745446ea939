package etcdraft_test

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// message returns u as a MsgStorageAppend with one response, which has that name.
func message(name string, u update) *pb.Message {
	h := u.HardState
	return &pb.Message{
		Type: pb.MsgStorageAppend.Enum(), Entries: u.Entries, Snapshot: u.Snapshot,
		Term: new(h.GetTerm()), Vote: new(h.GetVote()), Commit: new(h.GetCommit()),
		Responses: []*pb.Message{{Context: []byte(name)}},
	}
}

// responses returns the names of the responses, once all goroutines are blocked.
func responses(a *etcdraft.Appender) (names string) {
	synctest.Wait()
	for _, m := range must(a.Responses()) {
		names += string(m.Context)
	}
	return names
}

// rest lets the log finish its work in the background.
func rest() { time.Sleep(time.Minute) }

func TestTheOptionGoStartsTheWriter(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		started := 0
		d := waltest.New(512)
		o := on(d)
		o.Go = func(write func()) {
			started++
			go write()
		}
		s := k.open(t, o)
		p, err := s.SaveAsync(update{Entries: entries(1, 1)})
		require.NoError(t, err)
		require.NoError(t, p.Wait(t.Context()))
		require.Equal(t, 1, started)
		require.Equal(t, dump(s), dump(k.open(t, on(d.State().Oldest().Disk()))))
	})
}

func TestMessagesDuringASyncShareTheNextOne(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			var notified atomic.Int32
			d := waltest.New(512)
			o := on(d)
			o.Notify = func() { notified.Add(1) }
			s := k.open(t, o)
			require.NoError(t, s.Save(update{Entries: entries(1, 1)}))
			rest()
			a, syncs, resume := etcdraft.NewAppender(s.Storage), s.Log().Stats().Syncs, stall(t, d)
			for _, m := range []*pb.Message{
				message("a", update{Entries: entries(2, 1), HardState: hard(1, 0, 1)}),
				message("b", update{}),
				message("c", update{Entries: entries(3, 1)}),
				message("d", update{HardState: hard(2, 7, 3)}),
				message("e", update{Entries: entries(4, 2)}),
			} {
				require.NoError(t, a.Append(m))
				require.Empty(t, responses(a))
			}
			resume()
			<-a.Done()
			require.Equal(t, "abcde", responses(a))
			require.Nil(t, a.Done())
			require.Equal(t, syncs+2, s.Log().Stats().Syncs)
			require.EqualValues(t, 3, notified.Load())
			require.Contains(t, dump(s), "term 2, vote 7, commit 3")
			require.Equal(t, dump(s), dump(k.open(t, on(d.State().Oldest().Disk()))))
		})
	})
}

func TestCommitIndexAloneTouchesNoFile(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			s, d := k.filled(t, update{HardState: hard(1, 1, 0), Entries: entries(1, 1, 1)})
			rest()
			d.Trace()
			a := etcdraft.NewAppender(s.Storage)
			require.NoError(t, s.Save(update{HardState: hard(1, 1, 1)}))
			require.NoError(t, a.Append(message("a", update{HardState: hard(1, 1, 2)})))
			require.Equal(t, "a", responses(a))
			rest()
			require.Empty(t, d.Trace())
			require.NoError(t, s.Sync())
			require.Regexp(t, `^write .*\nsync .*\n?$`, d.Trace())
			require.Contains(t, dump(k.open(t, on(d.State().Oldest().Disk()))), "commit 2")
		})
	})
}

func TestNothingWaitsForAHangingDisk(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, d := k.filled(t, update{Entries: entries(1, 1, 1, 2)})
		before, resume := dumpLog(s), stall(t, d)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		var p etcdraft.Pending
		for _, u := range []update{{Entries: entries(2, 3, 3)}, {Entries: entries(3, 4)}, {Snapshot: snapshot(9, 4)}} {
			p = must(s.SaveAsync(u))
			require.ErrorIs(t, p.Wait(ended), context.Canceled)
			require.Equal(t, before, dumpLog(s))
		}
		resume()
		require.NoError(t, p.Wait(t.Context()))
		require.Equal(t, "9/4 ", dumpLog(s))
	})
}

// gated is a file system on which each Rename, and so each snapshot, waits for its result.
type gated struct {
	files.FS
	results chan error
}

func (g gated) Rename(from, to string) error {
	if err := <-g.results; err != nil {
		return err
	}
	return g.FS.Rename(from, to)
}

func TestNothingFollowsALostUpdate(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		d := waltest.New(512)
		o, results := on(d), make(chan error, 1)
		o.Files = gated{d, results}
		s := k.open(t, o)
		require.NoError(t, s.Save(update{Entries: entries(1, 1, 1, 1)}))
		a, before := etcdraft.NewAppender(s.Storage), dump(s)
		require.NoError(t, a.Append(message("lost", update{Snapshot: snapshot(2, 2), Entries: entries(3, 2)})))
		later := must(s.SaveAsync(update{Entries: entries(3, 3)})) // the log itself would take it
		results <- syscall.ENOSPC
		for _, err := range []error{
			later.Wait(t.Context()), errOf(a.Responses()), errOf(a.Responses()),
			a.Append(message("empty", update{})), s.Save(update{}), s.Sync(),
		} {
			require.ErrorIs(t, err, syscall.ENOSPC)
		}
		require.Contains(t, before, dumpLog(s))
		require.ErrorIs(t, s.Close(), syscall.ENOSPC)
		require.ErrorIs(t, errOf(s.LastIndex()), wal.ErrClosed)
		require.Equal(t, before, dump(k.open(t, on(d))))
	})
}

func TestNothingFollowsARefusedMessage(t *testing.T) {
	s, _ := filled(t)
	a := etcdraft.NewAppender(s)
	require.ErrorIs(t, a.Append(message("gap", update{Entries: entries(2, 1)})), etcdraft.ErrInvalid)
	require.ErrorIs(t, a.Append(message("empty", update{})), etcdraft.ErrInvalid)
	require.Empty(t, must(a.Responses()))
}
