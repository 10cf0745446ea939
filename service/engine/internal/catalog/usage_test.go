package catalog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// createAll creates logs until one is refused, and returns their number.
func (l *metaLog) createAll(principal string, config *pb.LogConfig, limit int) (n int) {
	for ; ; n++ {
		c, _, err := l.Plan(CreateLogFor(principal, fmt.Sprint("log", l.nextLogID), config, limit))
		if err != nil {
			require.Equal(l.t, reason.TooLarge, reason.Of(err))
			return n
		}
		require.NoError(l.t, l.apply(c))
	}
}

func TestPartitionsHaveAReserve(t *testing.T) {
	l := newMetaLog(t)
	l.decide(CreateLogFor("ops", "a", nil, 200), UpdateLogFor("ann", "a", &pb.LogConfig{Partitions: 200}, 200), UpdateLogFor("ops", "a", nil, 200))
	snapshot, _ := l.Snapshot()
	l.restore(snapshot)
	require.ErrorContains(t, Usage{Partitions: 200, PartitionLimit: 200, largest: l.Usage().largest}.Warnings()[0], "ann has 100 %")
	require.Equal(t, []int{0, 0, 20, 4}, []int{l.createAll("ann", nil, 200), l.createAll("", nil, 200), l.createAll("bob", nil, 200), l.createAll("cy", nil, 200)})
	l.decide(DeleteLog("a"))
	require.NotContains(t, l.held.partitions, "ann")
}

func TestSettingsHaveAReserve(t *testing.T) {
	l, config := newMetaLog(t), &pb.LogConfig{KafkaConfigs: map[string]string{"k": strings.Repeat("v", 32_000)}}
	require.Equal(t, 1042, l.createAll("ann", config, DefaultPartitionLimit))
	require.ErrorContains(t, l.Usage().Warnings()[0], "settings of the logs take 99 % of their 32 MiB (ann")
	require.Equal(t, 104, l.createAll("bob", config, DefaultPartitionLimit))
}

func TestNewNamesFreeThoseOfThePrincipalWithMost(t *testing.T) {
	l := newMetaLog(t)
	for i := range MaxNamedProducers {
		principal := "ann"
		if i < 100 {
			principal = "bob"
		}
		l.setProducer(&pb.NamedProducer{Name: fmt.Sprint(principal, "\n", i), Id: uint64(i), BeganMs: int64(1 + i)})
	}
	l.decide(NextEpoch("bob\nnew"))
	_, _, err := l.Plan(NextEpoch("ann\nnew"))
	require.Equal(t, ErrNoRoomForName, err)

	names := l.ProducerNames(func(map[uint64]int64) {})
	freed, err := LeastUsed(names, "ann\nnew", time.Hour)
	require.NoError(t, err)
	require.Equal(t, []string{"ann\n100", "ann\n199"}, []string{freed[0].Name, freed[freedAtOnce-1].Name})

	for i, n := range names {
		if principalOf(n.Name) == "ann" {
			names[i].appended = time.Now()
		}
	}
	_, err = LeastUsed(names, "ann\nnew", time.Hour)
	require.Equal(t, reason.TooLarge, reason.Of(err))
}
