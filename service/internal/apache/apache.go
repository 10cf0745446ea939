// Package apache runs Apache Kafka's own programs for tests: the clients and tools against Tidemark,
// and the broker as a reference. The tests skip unless run.sh, which installs Kafka, has started them.
package apache

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// Need skips the test unless run.sh has started it.
func Need(t testing.TB) (classpath string) {
	t.Helper()
	classpath = os.Getenv("APACHE_CLASSPATH")
	if classpath == "" {
		t.Skip("NIGHT: service/internal/apache/run.sh installs Apache Kafka and runs this test")
	}
	return classpath
}

// Java returns a command that runs a main class of Kafka or of testdata. It logs warnings to
// standard error, and is killed at the end of the test. The flags make the JVM start quickly.
func Java(t testing.TB, class string, args ...string) *exec.Cmd {
	t.Helper()
	return javaWith(t, Need(t), class, args...)
}

func javaWith(t testing.TB, classpath, class string, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "java", append([]string{
		"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
		"-XX:-PrintWarnings", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-cp", classpath, "Child", class,
	}, args...)...)
}

// LaunchBroker starts an empty Kafka with the id 1, and does not wait for it. It is its own controller.
// The listeners are those for clients, and the properties are further lines of server.properties.
func LaunchBroker(t testing.TB, listeners, properties string) *daemon.Process {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `process.roles=broker,controller
node.id=1
listeners=%s,CONTROLLER://%s
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
log.dirs=%s/data
log.cleaner.dedupe.buffer.size=2097152
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
%s
`, listeners, ports.Reserve(t), dir, properties), 0o600))
	return daemon.StartFor(t, "Kafka", Java(t, "Broker", file))
}

// StartBroker is LaunchBroker with one plain listener. It returns the address once Kafka serves.
func StartBroker(t testing.TB, properties ...string) (address string) {
	t.Helper()
	address = ports.Reserve(t)
	broker := LaunchBroker(t, "PLAINTEXT://"+address, strings.Join(properties, "\n"))

	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RequestRetries(0))
	require.NoError(t, err)
	defer client.Close()
	broker.Await(t, func() error {
		brokers, err := kadm.NewClient(client).ListBrokers(t.Context())
		if len(brokers) == 0 {
			return fmt.Errorf("no broker at %s: %v", address, err)
		}
		return nil
	})
	return address
}
