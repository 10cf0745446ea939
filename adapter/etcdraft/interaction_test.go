package etcdraft_test

import (
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/rafttest"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/waltest"
)

// TestInteractions runs raft's own scripts, from its module, with each node on a Storage. After
// each command the storages are opened again; at scale quick, after every seventh.
func TestInteractions(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		module := must(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/raft/v3").Output())
		scripts, commands := 0, 0
		testdata := filepath.Join(strings.TrimSpace(string(module)), "testdata")
		datadriven.Walk(t, testdata, func(t *testing.T, path string) {
			scripts++
			var nodes []*scripted
			env := rafttest.NewInteractionEnv(&rafttest.InteractionOpts{
				SetRandomizedElectionTimeout: setElectionTimeout,
				OnConfig: func(c *raft.Config) {
					nodes = append(nodes, replace(t, k, c.Storage))
					c.Storage = nodes[len(nodes)-1]
				},
			})
			datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
				output := env.Handle(t, *d)
				commands++
				for i, n := range nodes {
					if commands%scale.Pick(t, 7, 1, 1, 1) == 0 {
						require.NoError(t, n.Close())
						n.opened = k.open(t, on(n.disk))
					}
					env.Nodes[i].Storage = n
				}
				return output
			})
			require.NotEmpty(t, nodes)
		})
		require.NotZero(t, scripts)
		t.Logf("%d scripts", scripts)
	})
}

// setElectionTimeout sets a field that raft exports only to its own tests.
func setElectionTimeout(node *raft.RawNode, ticks int) {
	r := reflect.ValueOf(node).Elem().FieldByName("raft").Elem()
	*(*int)(r.FieldByName("randomizedElectionTimeout").Addr().UnsafePointer()) = ticks
}

// scripted is a Storage with the methods that the scripts call.
type scripted struct {
	opened
	disk     *waltest.Disk
	original raft.Storage  // makes snapshots on demand, as the scripts expect
	hard     *pb.HardState // for the Append or ApplySnapshot that always follows
}

func replace(t *testing.T, k kind, original raft.Storage) *scripted {
	_, members, err := original.InitialState()
	require.NoError(t, err)
	last := must(original.LastIndex())
	first := snapshot(last, must(original.Term(last)))
	first.Metadata.ConfState = members
	s, d := k.filled(t, update{Snapshot: first})
	return &scripted{opened: s, disk: d, original: original}
}

func (s *scripted) Snapshot() (*pb.Snapshot, error)       { return s.original.Snapshot() }
func (s *scripted) Append(list []*pb.Entry) error         { return s.save(update{Entries: list}) }
func (s *scripted) ApplySnapshot(snap *pb.Snapshot) error { return s.save(update{Snapshot: snap}) }

func (s *scripted) SetHardState(st *pb.HardState) error {
	s.hard = st
	return nil
}

func (s *scripted) save(u update) error {
	u.HardState, s.hard = s.hard, nil
	return s.Save(u)
}

func (s *scripted) Compact(index uint64) error {
	if err := s.CreateSnapshot(index, nil, nil); err != nil {
		return err
	}
	return s.Storage.Compact(index)
}
