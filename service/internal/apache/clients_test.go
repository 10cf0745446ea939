package apache

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// jvm calls a method of testdata/Clients.java, and returns its result. An exception fails the test.
type jvm func(t *testing.T, method string, args ...string) string

func startJVM(t *testing.T) jvm {
	cmd := Java(t, "Clients", t.TempDir())
	calls, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	daemon.StartFor(t, "the Java clients", cmd)
	answers := bufio.NewReader(stdout)
	return func(t *testing.T, method string, args ...string) string {
		t.Helper()
		fmt.Fprintln(calls, method, strings.Join(args, " "))
		answer, err := answers.ReadString('\n')
		require.NoError(t, err)
		result, ok := strings.CutPrefix(answer, "ok ")
		require.True(t, ok, answer)
		return strings.TrimSpace(result)
	}
}

func TestJavaClientsWork(t *testing.T) {
	Need(t)
	t.Parallel()
	java, c := startJVM(t), startCluster(t, "a", "b", "c")
	for _, method := range []string{
		"groupResumes", "groupChangesItsProtocol", "adminSeesTopics", "adminSeesCluster", "refusalsAreClear", "streamsRestoresItsStore",
	} {
		t.Run(method, func(t *testing.T) { java(t, method, c.brokers()) })
	}
}

// In each case the consumer has read up to offset 4. When it polls again, the log has other records
// below that offset, and more after it. So only the server can tell it to go back.
func TestARunningJavaConsumerSkipsNoRecord(t *testing.T) {
	Need(t)
	t.Parallel()
	java := startJVM(t)
	// follow appends two records that last, calls between, and appends two that get lost.
	follow := func(t *testing.T, s *server, brokers string, between func()) {
		s.run(t, "logs", "create", "tides")
		s.run(t, "append", "--log=tides", "a", "b")
		between()
		s.run(t, "append", "--log=tides", "lost", "lost")
		java(t, "follow", brokers, "tides")
		require.Equal(t, "0=a 1=b 2=lost 3=lost", java(t, "readUpTo", "3"))
	}

	t.Run("of a topic that is created again", func(t *testing.T) {
		s := newServer(t, "single")
		s.start(t)
		follow(t, s, s.kafka, func() {})
		s.run(t, "logs", "delete", "tides")
		s.run(t, "logs", "create", "tides")
		s.run(t, "append", "--log=tides", "c", "d", "e", "f", "g")
		require.Equal(t, "0=c 1=d 2=e 3=f 4=g", java(t, "readUpTo", "4"))
	})

	t.Run("after a restore", func(t *testing.T) {
		s, backup := newServer(t, "single"), t.TempDir()
		s.start(t)
		follow(t, s, s.kafka, func() { s.run(t, "backup", backup) })
		s.Kill()
		s.data = t.TempDir()
		s.run(t, "restore", backup, "--data", s.data)
		s.start(t)
		s.run(t, "append", "--log=tides", "c", "d", "e")
		require.Equal(t, "2=c 3=d 4=e", java(t, "readUpTo", "4"))
	})

	t.Run("after a forced promotion", func(t *testing.T) {
		c := startCluster(t, "primary", "standby")
		primary, standby := c[0], c[1]
		primary.run(t, "members", "demote", standby.name)
		follow(t, primary, c.brokers(), func() {
			standby.Await(t, func() error { return standby.try("read", "--log=tides", "--from=2") })
			standby.Kill()
		})
		primary.Kill()
		standby.start(t, "--elect=manual")
		standby.run(t, "promote", standby.name, "--force")
		standby.run(t, "append", "--log=tides", "c", "d", "e")
		require.Equal(t, "2=c 3=d 4=e", java(t, "readUpTo", "4"))
	})
}
