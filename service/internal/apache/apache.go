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
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/internal/ports"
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

// Process is a program that runs beside the test.
type Process struct {
	cmd   *exec.Cmd
	ended chan struct{}
}

// Start starts a command, and kills it at the end of the test. A failed test shows the end of its output.
func Start(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	cmd.Stderr = output
	if cmd.Stdout == nil {
		cmd.Stdout = output
	}
	require.NoError(t, cmd.Start())
	p := &Process{cmd, make(chan struct{})}
	go func() {
		cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() {
		p.Kill()
		output.Close()
		if text, _ := os.ReadFile(output.Name()); t.Failed() {
			t.Logf("the output of %s ends with:\n%s", name, text[max(0, len(text)-8000):])
		}
	})
	return p
}

// Kill sends SIGKILL, and waits for the end of the process.
func (p *Process) Kill() {
	p.cmd.Process.Kill()
	<-p.ended
}

// Await calls check until it returns nil. The test fails if the process ends first, or after three minutes.
func (p *Process) Await(t testing.TB, check func() error) {
	t.Helper()
	deadline := time.After(3 * time.Minute)
	for err := check(); err != nil; err = check() {
		select {
		case <-p.ended:
			t.Fatalf("%v, and the process has ended: %v", err, p.cmd.ProcessState)
		case <-deadline:
			t.Fatal("after three minutes:", err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// StartBroker starts an empty Kafka, and returns its address once it serves. Its id is 1. Each
// property is a line of server.properties, and overrides the lines here.
func StartBroker(t testing.TB, properties ...string) (address string) {
	t.Helper()
	dir, address := t.TempDir(), ports.Reserve(t)
	file := filepath.Join(dir, "server.properties")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%s,CONTROLLER://%s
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
`, address, ports.Reserve(t), dir, strings.Join(properties, "\n")), 0o600))
	broker := Start(t, "Kafka", Java(t, "Broker", file))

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
