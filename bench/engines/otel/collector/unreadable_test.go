package collector

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/bench/engines/internal/baddisk"
)

func TestAnItemWithoutItsKeyStopsNoOther(t *testing.T) {
	r := newRig(t)
	r.useKeys("a")
	r.start("keys", "one_consumer")
	r.sendUntil(1000)
	r.kill()

	r.useKeys("a", "b") // the start queues the item in flight again, with the new key
	r.start("keys", "one_consumer")
	r.awaitOutput("Moved items")
	time.Sleep(3 * time.Second) // that may take a second to become durable
	r.kill()

	r.useKeys("a", "b", "c")
	r.start("keys", "one_consumer")
	r.sendUntil(3000)
	r.kill()

	r.useKeys("a", "c")
	r.sendAllButOneItem("add the missing key to key_file", "keys")

	r.useKeys("a", "b", "c")
	r.start("keys")
	r.drain()
	r.stop()
	require.NotContains(t, r.output(), "cannot be read")
}

func TestAnItemInABadSectorStopsNoOther(t *testing.T) {
	r := newRig(t)
	disk := baddisk.New(t, "ext4")
	r.dir = disk.Dir
	r.start("one_consumer")
	r.sendUntil(3000)
	r.kill()

	segments, err := filepath.Glob(filepath.Join(r.dir, "exporter*", "*.seg"))
	require.NoError(t, err)
	data, err := os.ReadFile(segments[0])
	require.NoError(t, err)
	steps := regexp.MustCompile("qmv0").FindAllIndex(data, -1) // each item is between two, and covers the page at its middle
	disk.Spoil(segments[0], int64(steps[5][0]+steps[6][0])/2)
	remedy := "walctl repair " + filepath.Dir(segments[0])
	require.Equal(t, segments[0], r.sendAllButOneItem(remedy))

	walctl := filepath.Join(t.TempDir(), "walctl")
	out, err := exec.Command("go", "build", "-C", "../../../../cmd/walctl", "-tags=nos3", "-o", walctl).CombinedOutput()
	require.NoError(t, err, "%s", out)
	out, _ = exec.Command(walctl, strings.Fields(remedy)[1:]...).CombinedOutput() // it names the loss, and fails
	advice := regexp.MustCompile(`walctl (repair -accept-loss .*)`).FindSubmatch(out)
	require.NotNil(t, advice, "%s", out)
	t.Logf("%s", out)
	out, _ = exec.Command(walctl, strings.Fields(string(advice[1]))...).CombinedOutput() // the zeros count as damage
	require.Contains(t, string(out), "corrupt: the program starts, but cannot read")

	r.start()
	r.awaitOutput("stored data is damaged")
	r.sendUntil(r.count().acknowledged + 100)
	r.senders.Wait()
	r.await("the new spans", func() bool { return r.count().missing == spansPerItem })
	r.stop()
	require.NotContains(t, r.output(), "cannot be read")
	require.NoFileExists(t, segments[0])
}

func (r *rig) useKeys(digits ...string) {
	var lines string
	for _, digit := range digits {
		lines += strings.Repeat(digit, 64) + "\n"
	}
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "keys"), []byte(lines), 0o600))
}

// sendAllButOneItem runs a collector twice, with one unreadable item. Each run must send all other spans, and name the
// item's file and the remedy in its log and its metrics. In the second run, queue_size must hold the senders back.
func (r *rig) sendAllButOneItem(remedy string, amendments ...string) (file string) {
	finish := func() {
		r.up.Store(true)
		file = r.awaitOutput(`values in (\S+\.seg) cannot be read.*` + remedy)[1]
		r.await("the metric", func() bool { return r.metricsHave("otelcol_tidemark_storage_unreadable", file, remedy) })
		r.senders.Wait()
		r.await("all other spans", func() bool { return r.count().missing <= spansPerItem })
		r.stop()
		require.Equal(r.t, spansPerItem, r.count().missing)
		r.t.Log(r.awaitOutput(`.*cannot be read.*`)[0])
	}
	r.start(amendments...)
	r.sendUntil(r.count().acknowledged + 1000)
	finish()

	before := r.count()
	r.up.Store(false)
	r.metrics.Store(nil)
	r.start(append(amendments, "small_queue")...)
	r.sendUntil(before.acknowledged + 100*spansPerItem)
	r.senders.Wait()
	require.Equal(r.t, http.StatusServiceUnavailable, r.send(http.DefaultClient, r.address()))
	require.Equal(r.t, before.acknowledged+100*spansPerItem, r.count().acknowledged)
	finish()
	require.Equal(r.t, before.repeated, r.count().repeated)
	return file
}
