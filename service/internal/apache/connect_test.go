package apache

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// connectors is the class path of MirrorMaker and of the file connectors. It has the classes of Kafka 4.3.
var connectors = os.Getenv("APACHE_CONNECTORS")

func TestConnectCopiesAFileAndResumes(t *testing.T) {
	Need(t)
	t.Parallel()
	c, rest, dir := startCluster(t, "a", "b", "c"), "http://"+ports.Reserve(t), t.TempDir()
	in, out, properties := filepath.Join(dir, "in"), filepath.Join(dir, "out"), filepath.Join(dir, "properties")
	require.NoError(t, os.WriteFile(properties, fmt.Appendf(nil, `bootstrap.servers=%s
listeners=%s
group.id=workers
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
offset.flush.interval.ms=200
plugin.discovery=service_load
`, c.brokers(), rest), 0o600))
	worker := daemon.StartFor(t, "Connect",
		javaWith(t, Need(t)+":"+connectors, "org.apache.kafka.connect.cli.ConnectDistributed", properties))
	// call repeats a request until it succeeds with the text in its answer.
	call := func(method, path, body, text string) {
		t.Helper()
		worker.Await(t, func() error {
			request, err := http.NewRequestWithContext(t.Context(), method, rest+"/connectors/"+path, strings.NewReader(body))
			require.NoError(t, err)
			request.Header.Set("Content-Type", "application/json")
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if answer, _ := io.ReadAll(response.Body); response.StatusCode >= 300 || !strings.Contains(string(answer), text) {
				return fmt.Errorf("%s %s: %s %s, want %s", method, path, response.Status, answer, text)
			}
			return nil
		})
	}
	// copied waits for the positions of both connectors, which Tidemark stores.
	copied := func(lines string) {
		t.Helper()
		call("GET", "source/offsets", "", fmt.Sprintf(`"position":%d}`, len(lines)))
		call("GET", "sink/offsets", "", fmt.Sprintf(`"kafka_offset":%d}`, strings.Count(lines, "\n")))
		got, err := os.ReadFile(out)
		require.NoError(t, err)
		require.Equal(t, lines, string(got))
	}

	c[0].run(t, "logs", "create", "lines")
	require.NoError(t, os.WriteFile(in, []byte("ebb\nflood\n"), 0o600))
	call("PUT", "source/config", fmt.Sprintf(`{"connector.class": "FileStreamSource", "topic": "lines", "file": %q}`, in), "")
	call("PUT", "sink/config", fmt.Sprintf(`{"connector.class": "FileStreamSink", "topics": "lines", "file": %q}`, out), "")
	copied("ebb\nflood\n")

	for _, name := range []string{"source", "sink"} {
		call("PUT", name+"/stop", "", "")
		call("GET", name+"/status", "", `"tasks":[]`)
	}
	require.NoError(t, os.WriteFile(in, []byte("ebb\nflood\nslack\n"), 0o600))
	call("PUT", "source/resume", "", "")
	call("PUT", "sink/resume", "", "")
	copied("ebb\nflood\nslack\n")
}
