package kafka_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// The sample is a restored server. Its topic has configs, a record of 5 MiB with the time of its append,
// another from after the restore, and a negative commit.
func TestAStoredTopicKeepsItsConfigsItsIDAndItsEpochs(t *testing.T) {
	dir := sample.Unpack(t, "48b3924f-restored", "41cdb250c7af477a6fb4a50ce70435087561d4352e8a9f17bfecb2d87f1d0a1a")
	r := simulate(t, func(o *servertest.Options) { o.Engine = engine.Options{Dir: filepath.Join(dir, "data")} })
	r.dial().put("t", batchOf("new"))
	records := r.consume("t", 3)
	require.True(t, bytes.Equal(make([]byte, 5<<20), records[0].Value))
	require.Equal(t, "1798625379115 31399779 after new", fmt.Sprintf("%d %d %s %s",
		records[0].Timestamp.UnixMilli(), records[0].LeaderEpoch, records[1].Value, records[2].Value))

	log, err := r.Engine.Log("t")
	require.NoError(t, err)
	require.Equal(t, "4af53f520a00c9a8e23f51155226c8fb", fmt.Sprintf("%x", log.UUID))
	require.Equal(t, "map[compression.type:zstd flush.ms:5 max.message.bytes:10485760 message.timestamp.type:LogAppendTime retention.ms:-1]",
		fmt.Sprint(log.Config.KafkaConfigs))
	end, err := log.EndOfEpoch(0, 0)
	require.NoError(t, err)
	require.EqualValues(t, 1, end)
	offsets, err := kadm.NewClient(r.franz()).FetchOffsets(r.ctx, "g")
	require.NoError(t, err)
	require.EqualValues(t, -2, offsets["t"][0].At)
}
