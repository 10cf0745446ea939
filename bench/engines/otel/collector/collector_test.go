package collector

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	seed = flag.Uint64("seed", 1, "chooses the moments of the kills")
	with = flag.String("with", "", "kill a collector with another queue: file_storage or memory")
)

// The collector takes spans until kill 16, and the backend is down until kill 12. Each third kill aims at the
// start. There the collector deletes the items that it was exporting, and only then queues them again.
func TestEachAcknowledgedSpanSurvivesTwentyKills(t *testing.T) {
	r := newRig(t)
	random := rand.New(rand.NewPCG(*seed, 0))
	hits := 0
	for kill := 1; kill <= 20; kill++ {
		r.up.Store(kill > 12)
		r.start(strings.Fields(*with)...)
		switch {
		case kill%3 == 0:
			r.awaitOutput("Fetching items left for dispatch|Everything is ready")
			time.Sleep(time.Duration(random.IntN(250*kill)) * time.Microsecond)
		case kill <= 16:
			r.sendUntil(100_000*kill/16 + random.IntN(1000))
		default:
			rest := r.count().missing * (70 + random.IntN(20)) / 100
			r.await("a part of the backlog", func() bool { return r.count().missing <= rest })
		}
		r.kill()
		if strings.Contains(r.output(), "Fetching items") && !strings.Contains(r.output(), "Moved items") {
			hits++
		}
		t.Logf("kill %d: %+v", kill, r.count())
	}
	t.Logf("seed %d: %d kills came while the collector queued items again", *seed, hits)
	r.start(strings.Fields(*with)...)
	r.drain()
	r.stop()
	require.Positive(t, hits)
}

// This is the control: the rig sees a loss.
func TestAQueueInMemoryLosesSpans(t *testing.T) {
	r := newRig(t)
	r.start("memory")
	r.sendUntil(1000)
	r.kill()
	queued := r.count().acknowledged

	r.start("memory")
	r.awaitOutput("Everything is ready")
	r.up.Store(true)
	r.sendUntil(queued + 1000)
	r.stop() // drains a queue in memory
	require.Equal(t, queued, r.count().missing)
}

func TestFilelogContinuesAtItsCheckpoint(t *testing.T) {
	r := newRig(t)
	killLater := func() {
		time.Sleep(3 * time.Second) // a checkpoint may take a second to become durable
		r.kill()
	}
	for _, end := range []func(){r.stop, killLater, r.stop} {
		r.writeLines(1000)
		r.start("filelog")
		r.drain()
		end()
	}
	require.Equal(t, counts{acknowledged: 3000, arrived: 3000}, r.count())
}

func TestTheCollectorExportsTheMetricsOfTheExtension(t *testing.T) {
	r := newRig(t)
	r.start()
	r.sendUntil(10)
	r.await("the metrics", func() bool { return r.metricsHave("tidemark/adapter/otel") })
	r.stop()
}

func TestAnUnsetVariableTurnsOffNoSetting(t *testing.T) {
	for amendment, want := range map[string]string{"unset_key_file": "encryption has no key_file", "unset_max_size": "max_size is empty"} {
		r := newRig(t)
		r.start(amendment)
		r.awaitOutput(want)
		require.Error(t, r.process.Wait())
	}
}

func TestTheMoveFromFileStorageKeepsTheBacklogAndTheCheckpoints(t *testing.T) {
	r := newRig(t)
	r.writeLines(1000)
	r.start("file_storage", "filelog", "old_checkpoints")
	r.drain()
	r.stop()
	r.up.Store(false)
	r.start("file_storage")
	r.sendUntil(10_000)
	r.kill()

	r.start("move", "filelog")
	r.awaitOutput("Everything is ready")
	r.sendUntil(12_000)
	r.kill()
	for _, name := range []string{"exporter_otlp_http__traces", "exporter_otlp_http__logs", "receiver_filelog_"} {
		require.NoError(t, os.Remove(filepath.Join(r.dir, name)))
	}

	r.writeLines(1000)
	r.start("filelog")
	r.drain()
	r.stop()
	require.Zero(t, r.count().repeated)
}
