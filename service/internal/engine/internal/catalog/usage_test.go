package catalog

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// createAll creates logs until one is refused, and returns their number.
func (l *metaLog) createAll(principal string, config *pb.LogConfig, limit int) (n int) {
	for ; ; n++ {
		c, _, err := l.Plan(CreateLog(principal, fmt.Sprint("log", l.View().NextLogID), config, limit))
		if err != nil {
			require.Equal(l.t, reason.TooLarge, reason.Of(err))
			return n
		}
		require.NoError(l.t, l.subjects.apply(c))
	}
}

func TestPartitionsHaveAReserve(t *testing.T) {
	l := newMetaLog(t)
	l.decide(CreateLog("ops", "a", nil, 200), UpdateLog("ann", "a", &pb.LogConfig{Partitions: 200}, 200))
	l.decide(UpdateLog("ops", "a", nil, 200))
	snapshot, _ := l.Snapshot()
	l.subjects.restore(snapshot)
	usage := Usage{Partitions: 200, PartitionLimit: 200, largest: l.Usage().largest}
	require.ErrorContains(t, usage.Warnings()[0], "ann has 100 %")
	require.Equal(t, []int{0, 0, 20, 4}, []int{
		l.createAll("ann", nil, 200), l.createAll("", nil, 200), l.createAll("bob", nil, 200), l.createAll("cy", nil, 200),
	})
	l.decide(DeleteLog("a"))
	require.Equal(t, " (bob has 83 % of that)", l.Usage().largest.partitions, "20 of 24, so ann has none left")
}

func TestSettingsHaveAReserve(t *testing.T) {
	l, config := newMetaLog(t), &pb.LogConfig{KafkaConfigs: map[string]string{"k": strings.Repeat("v", 32_000)}}
	require.Equal(t, 1042, l.createAll("ann", config, logs.DefaultPartitionLimit))
	require.ErrorContains(t, l.Usage().Warnings()[0], "settings of the logs take 99 % of their 32 MiB (ann")
	require.Equal(t, 104, l.createAll("bob", config, logs.DefaultPartitionLimit))
}

// Flink's default sink takes a new id for each checkpoint, and never uses the old ones again.
func TestIdleTransactionalIDsCrowdNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := newMetaLog(t), 0
		addIDs := func(count int) (err error) {
			for ; count > 0 && err == nil; count-- {
				n++
				d := l.Transactors().Draft(time.Now(), RandomID)
				_, err = d.Init(transactors.Start{Producer: transactors.Producer{Name: fmt.Sprintf("%01000d", n)}, Timeout: time.Minute})
				for _, change := range d.TakeCommands() {
					l.Transactors().Apply(change, nil)
				}
			}
			time.Sleep(2 * share.LongestPeak)
			return err
		}
		require.NoError(t, addIDs(5000))
		require.True(t, share.IsNotice(l.Usage().Warnings()[0]))
		time.Sleep(time.Hour)
		require.NoError(t, addIDs(1000), "some replace idle ones")
		require.Empty(t, l.Usage().Warnings())

		require.Error(t, addIDs(5000))
		require.ErrorContains(t, l.Usage().Warnings()[0], "clients were refused: the transactional ids")
	})
}
