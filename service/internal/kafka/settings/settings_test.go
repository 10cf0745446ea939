package settings

import (
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

func textsOf(set map[string]*string) map[string]string {
	texts := map[string]string{}
	for name, value := range set {
		texts[name] = *value
	}
	return texts
}

var sampleValues = strings.Split("0 1 -1 -2 -7 65536 +070000 9223372036854775807 0.25 1e-5 TRUE false  "+
	"compact delete delete,compact producer uncompressed zstd CreateTime LogAppendTime * 0:1,1:1", " ")

func TestConfigsReadBackAsTheyWereSetAndDeletingThemLeavesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	config := new(pb.LogConfig)
	want := map[string]string{}
	for range scale.Pick(t, 4000, 20_000, 20_000, 20_000) {
		s := settings[random.IntN(len(settings))]
		old := Of(config)
		next := maps.Clone(old)
		if value, err := s.syntax.parse(sampleValues[random.IntN(len(sampleValues))]); err == nil {
			next[s.name] = &value
			want[s.name] = value
		} else if random.IntN(4) == 0 {
			delete(next, s.name)
			delete(want, s.name)
		}
		replaceConfigs(config, old, next)
		require.Equal(t, want, textsOf(Of(config)))
		require.True(t, config.Delete || config.Compact || config.RetentionMs == 0, "CheckConfig would refuse it")
	}
	replaceConfigs(config, Of(config), nil)
	config.Delete = false
	require.Empty(t, config.String())
}

func TestAnotherProtocolOverridesOnlyWhatItChanges(t *testing.T) {
	config := &pb.LogConfig{Compression: "zstd", MaxRecordBytes: 5000}
	old := Of(config)
	next := maps.Clone(old)
	next["retention.ms"] = new("0")
	next["retention.bytes"] = new("-1")
	next["segment.ms"] = new("9")
	next["compression.type"] = new("producer")
	replaceConfigs(config, old, next)
	require.Equal(t, "zstd", config.Compression)
	require.False(t, config.GetLimitBatches())

	config.RetentionMs = 77
	config.SegmentMs = nil
	config.KafkaConfigs["flush.ms"] = "soon"
	config.KafkaConfigs["mine"] = "1"
	want := map[string]string{
		"retention.ms": "77", "retention.bytes": "-1", "max.message.bytes": "5000", "compression.type": "producer",
	}
	require.Equal(t, want, textsOf(Of(config)))
}

func TestRatiosLookAsInJava(t *testing.T) {
	for x, want := range map[float64]string{0: "0.0", 1: "1.0", 0.001: "0.001", 0.0001: "1.0E-4", 1.25e-10: "1.25E-10"} {
		require.Equal(t, want, formatRatio(x))
	}
}

func FuzzConfigValue(f *testing.F) {
	for _, value := range sampleValues {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range settings {
			value, err := s.syntax.parse(text)
			if err != nil {
				continue
			}
			config := new(pb.LogConfig)
			replaceConfigs(config, nil, map[string]*string{s.name: &value})
			require.Equal(t, map[string]string{s.name: value}, textsOf(Of(config)))
			if s.name != "segment.bytes" && len(value) < 1000 {
				require.NoError(t, engine.CheckConfig(config), s.name)
			}
		}
	})
}
