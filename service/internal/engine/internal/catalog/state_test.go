package catalog

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const limit = 100 // partitions

// metaLog is a state with the records that have made it.
type metaLog struct {
	*State
	t       *testing.T
	records []wal.Record
}

func newMetaLog(t *testing.T) *metaLog { return &metaLog{State: New(0), t: t} }

// add appends a record without applying it.
func (l *metaLog) add(kind entry.Kind, payload []byte) entry.Entry {
	e := entry.Entry{Header: entry.Header{Kind: kind, Term: 1, Time: int64(100 + len(l.records))}, Payload: payload}
	l.records = append(l.records, wal.Record{LSN: wal.LSN(len(l.records) + 1), Data: e.Append(nil)})
	return e
}

func (l *metaLog) commit(c *pb.Command) (taken bool) {
	payload, err := Encode(c)
	require.NoError(l.t, err)
	e := l.add(entry.KindCommand, payload)
	_, taken, err = l.Apply(uint64(len(l.records)), e)
	require.NoError(l.t, err)
	return taken
}

func (l *metaLog) plan(p Plan) *pb.Command {
	c, _, err := l.Plan(p)
	require.NoError(l.t, err)
	return c
}

func (l *metaLog) decide(plans ...Plan) {
	for _, p := range plans {
		require.True(l.t, l.commit(l.plan(p)))
	}
}

func (l *metaLog) replay(first wal.LSN, commit uint64) (*State, error) {
	m := New(0)
	_, err := m.Replay(func(from wal.LSN) iter.Seq2[wal.Record, error] {
		return func(yield func(wal.Record, error) bool) {
			for _, r := range l.records[from-1:] {
				if !yield(r, nil) {
					return
				}
			}
		}
	}, first, commit)
	return m, err
}

// logsOf returns the names of the logs, each with its id.
func logsOf(m *State) (all []string) {
	for _, c := range m.View().Logs {
		all = append(all, fmt.Sprint(c.Log, c.LogId))
	}
	return all
}

func TestIDOfALogIsNeverUsedAgain(t *testing.T) {
	l := newMetaLog(t)
	l.decide(CreateLog("", "a", nil, limit), CreateLog("", "b", nil, limit), DeleteLog("b"), DeleteLog("a"), CreateLog("", "a", nil, limit))
	require.Equal(t, []string{"a3"}, logsOf(l.State))
}

func TestPlanRefusesABadChange(t *testing.T) {
	l := newMetaLog(t)
	l.decide(CreateLog("", "a", &pb.LogConfig{Partitions: 2}, limit))
	for want, plans := range map[reason.Reason][]Plan{
		reason.LogExists: {CreateLog("", "a", nil, limit)},
		reason.NoSuchLog: {UpdateLog("", "b", nil, limit), DeleteLog("b")},
		reason.Invalid: {
			UpdateLog("", "a", &pb.LogConfig{Partitions: 1}, limit),
			CreateLog("", "b", &pb.LogConfig{Compression: "none of them"}, limit),
			DeleteLog("a/b"),
		},
		reason.TooLarge: {
			CreateLog("", "b", &pb.LogConfig{Partitions: limit - 1}, limit),
			UpdateLog("", "a", &pb.LogConfig{Partitions: limit + 1}, limit),
		},
	} {
		for i, p := range plans {
			_, _, err := l.Plan(p)
			require.Equal(t, want, reason.Of(err), "plan %d: %v", i, err)
		}
	}
	l.decide(CreateLog("", "b", &pb.LogConfig{Partitions: limit - 2}, limit))
}

func TestCommandOfAClusterIsValidForOneVersion(t *testing.T) {
	l := newMetaLog(t)
	a, b := l.plan(CreateLog("", "a", nil, limit)), l.plan(CreateLog("", "b", nil, limit))
	a.Nonce, b.Nonce = 7, 8
	require.True(t, l.commit(a))
	require.False(t, l.commit(a), "it is repeated")
	require.False(t, l.commit(b), "it is overtaken")
	require.Equal(t, []string{"a1"}, logsOf(l.State))

	change, err := consumers.CommitOffsets(l.Find, "g", []*pb.GroupOffset{{Log: "a", Offset: 5}})
	require.NoError(t, err)
	change.Command.Nonce = 9
	change.Command.Version = 1
	require.True(t, l.commit(change.Command))
	version, _ := l.Current()
	require.EqualValues(t, 1, version, "a change of a group overtakes nothing")
}

func TestSnapshotReplacesTheCommandsBeforeIt(t *testing.T) {
	l := newMetaLog(t)
	l.decide(CreateLog("", "a", nil, limit), CreateLog("", "b", nil, limit), DeleteLog("b"), NextEpoch("job"), NextEpoch("job"))
	state, _ := l.Snapshot()
	l.commit(&pb.Command{Command: &pb.Command_Snapshot{Snapshot: state}})
	l.decide(CreateLog("", "c", nil, limit))

	for first := wal.LSN(1); first <= 8; first++ {
		m, err := l.replay(first, NoRaft)
		if first > 6 {
			require.ErrorContains(t, err, "the commands before it are missing")
			continue
		}
		require.NoError(t, err)
		require.Equal(t, []string{"a1", "c3"}, logsOf(m))
		require.Equal(t, reason.Fenced, reason.Of(m.Epochs().Check(entry.Producer{ID: state.Producers[0].Id})))
	}
}

func TestReplayOfAMemberOnlyChecksUncommittedEntries(t *testing.T) {
	l := newMetaLog(t)
	l.add(entry.KindNoop, nil)
	l.decide(CreateLog("", "a", nil, limit), CreateLog("", "b", nil, limit))
	m, err := l.replay(1, 2)
	require.NoError(t, err)
	require.Equal(t, []string{"a1"}, logsOf(m))

	l.add(entry.KindCommand, []byte{0xff})
	_, err = l.replay(1, 2)
	require.ErrorIs(t, err, entry.ErrMalformed)
	require.ErrorContains(t, err, "LSN 4")
}

func TestReplayOfASingleServerRefusesEntriesOfRaft(t *testing.T) {
	l := newMetaLog(t)
	l.add(entry.KindNoop, nil)
	_, err := l.replay(1, NoRaft)
	require.ErrorIs(t, err, entry.ErrMalformed)
}

func TestUnknownCommandIsFromANewerVersion(t *testing.T) {
	l := newMetaLog(t)
	l.add(entry.KindCommand, []byte{0xba, 0x3e, 0}) // field 999, empty
	_, err := l.replay(1, NoRaft)
	require.ErrorIs(t, err, entry.ErrVersion)
}

func TestALowerLimitRefusesOnlyNewPartitions(t *testing.T) {
	l := newMetaLog(t)
	l.decide(CreateLog("", "a", &pb.LogConfig{Partitions: logs.MaxPartitionLimit}, logs.MaxPartitionLimit))
	require.NoError(t, l.View().Check())
	l.decide(UpdateLog("", "a", &pb.LogConfig{Compact: true}, limit))
	_, _, err := l.Plan(CreateLog("", "b", nil, limit))
	require.Equal(t, reason.TooLarge, reason.Of(err))
	l.decide(DeleteLog("a"), CreateLog("", "b", &pb.LogConfig{Partitions: limit}, limit))
}

func TestAViewKeepsItsLogsWhileTheCatalogChanges(t *testing.T) {
	l := newMetaLog(t)
	var views, copies [][]*pb.LogCommand
	for _, p := range []Plan{
		CreateLog("", "c", nil, limit), CreateLog("", "b", nil, limit), CreateLog("", "a", nil, limit),
		UpdateLog("", "c", &pb.LogConfig{Partitions: 3}, limit),
		CreateLog("", "d", nil, limit), DeleteLog("d"), CreateLog("", "e", nil, limit), DeleteLog("b"),
	} {
		l.decide(p)
		views, copies = append(views, l.View().Logs), append(copies, slices.Clone(l.View().Logs))
	}
	require.Equal(t, copies, views)
	require.Equal(t, []*pb.LogCommand{l.Find("c"), l.Find("a"), l.Find("e")}, l.View().Logs)
	require.Equal(t, 5, l.Usage().Partitions)
}
