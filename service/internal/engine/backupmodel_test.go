package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal"
)

// backupModel is a compacted log with all that was ever appended to it. Each member compacts by itself.
type backupModel struct {
	*vault
	random  *rand.Rand
	servers []*rig
	leader  func() *rig
	records []*pb.Record // by offset
	batches []uint64     // the first offsets. One producer has appended all, so they are the sequences too
}

func (m *backupModel) anyServer() *rig { return m.servers[m.random.IntN(len(m.servers))] }

func (m *backupModel) step() {
	r := m.leader()
	switch n, end := m.random.IntN(20), len(m.records); {
	case n < 11:
		for range 1 + m.random.IntN(3) {
			record := &pb.Record{Key: fmt.Append(nil, m.random.IntN(12)), Offset: uint64(len(m.records))}
			if m.random.IntN(4) > 0 {
				record.Value = valueAt(record.Offset)
			}
			m.records = append(m.records, record)
		}
		m.batches = append(m.batches, r.put(pack(m.records[end:]...), by(7, 0, uint32(end))).Base)
	case n < 15:
		require.NoError(m.t, m.anyServer().CompactLog(ctx, "a"))
	case n < 17:
		time.Sleep(1100 * time.Millisecond) // tombstones expire
	case n < 18:
		r.trim(max(r.bounds().Start, uint64(m.random.IntN(end+1))))
	case n < 19:
		m.from = m.anyServer()
	case len(m.servers) == 1:
		r.losePower()
	}
}

// values returns the newest value of each key.
func values(records []*pb.Record) map[string]string {
	all := map[string]string{}
	for _, r := range records {
		if all[string(r.Key)] = string(r.Value); r.Value == nil {
			delete(all, string(r.Key))
		}
	}
	return all
}

// check requires that a restore is the log as it was at one moment, with at least acked records.
func (m *backupModel) check(o RestoreOptions, start, acked uint64) (end uint64) {
	n, result := m.restore(o)
	defer n.Close()
	b := n.bounds()
	if len(result.Short) > 0 && o.At.IsZero() {
		return 0
	}
	require.GreaterOrEqual(m.t, b.Start, start)
	require.LessOrEqual(m.t, b.Start, m.leader().bounds().Start)
	if len(result.Short) == 0 {
		require.GreaterOrEqual(m.t, b.Next, acked)
	}
	for range 2 {
		got := readAll(n)
		for _, r := range got {
			want := m.records[r.Offset]
			require.Equal(m.t, wordOf(want)+string(want.Value), wordOf(r)+string(r.Value))
		}
		if len(result.Short) == 0 {
			require.Equal(m.t, values(m.records[b.Start:b.Next]), values(got))
		}
		require.NoError(m.t, n.CompactLog(ctx, "a"))
	}
	for i, base := range m.batches {
		if last := base < b.Next && (i+1 == len(m.batches) || m.batches[i+1] >= b.Next); last && b.Start < b.Next && len(result.Short) == 0 {
			require.True(m.t, n.put(pack(m.records[base:b.Next]...), by(7, 0, uint32(base))).Duplicate)
		}
	}
	return b.Next
}

// history lets the log change before each piece, and loses the answers to some puts. It returns the number of restores.
func (m *backupModel) history() (restores int) {
	m.between = func() {
		for range m.random.IntN(3) {
			m.step()
		}
	}
	m.afterPut = func() error {
		if m.random.IntN(12) == 0 {
			return errLostAnswer
		}
		return nil
	}
	o, hasPoint := RestoreOptions{Codec: m.from.options.Codec}, false
	for range 5 {
		for range m.random.IntN(15) {
			m.step()
		}
		time.Sleep(time.Second)
		at, before := time.Now(), m.leader().bounds()
		time.Sleep(time.Millisecond)
		m.Full = m.random.IntN(4) == 0
		if _, err := m.Run(ctx); errors.Is(err, errLostAnswer) {
			continue
		} else {
			require.NoError(m.t, err)
		}
		m.check(o, before.Start, before.Next)
		if restores++; hasPoint {
			require.LessOrEqual(m.t, m.check(RestoreOptions{Codec: o.Codec, At: at}, 0, before.Next), before.Next)
			restores++
		}
		hasPoint = true
	}
	return restores
}

var errLostAnswer = errors.New("the answer is lost")

func TestEachRestoreIsTheLogAtOneMoment(t *testing.T) {
	t.Parallel()
	seeds, restores := scale.Pick(t, 4, 40, 100, 2000), 0
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := compacting()
				config.DeleteRetentionMs = 1000
				config.Delete, config.RetentionBytes = seed%3 > 0, 1<<30 // with a limit, the restore compacts
				m := &backupModel{random: rand.New(rand.NewPCG(uint64(seed), 0))}
				if seed%4 == 3 {
					f := newFleet(t).grow(3, config)
					m.servers, m.leader = []*rig{f.nodes[0].rig, f.nodes[1].rig, f.nodes[2].rig}, func() *rig { return f.leader().rig }
				} else {
					r := simulated(t, config)
					if m.servers, m.leader = []*rig{r}, func() *rig { return r }; seed%4 == 2 {
						r.options.Codec = codecOf(t, wal.Key{1})
						r.restart()
					}
				}
				m.vault = vaultOf(m.servers[0])
				restores += m.history()
			})
		})
	}
	t.Logf("%d histories, %d restores", seeds, restores)
	require.Greater(t, restores, seeds)
}
