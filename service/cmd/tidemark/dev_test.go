//go:build unix

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/service/internal/ports"
)

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	require.Eventually(t, done, time.Minute, 100*time.Millisecond, what)
}

// devRow matches the name, the Kafka address and the process of a server.
var devRow = regexp.MustCompile(`(?m)^  ([a-i]) +http\S+ +(\S+) +(\d+) `)

func TestDevPicksFreePortsAndWritesThemDown(t *testing.T) {
	dev := &devCommand{Servers: 3, Data: t.TempDir(), FreePorts: true}
	children, err := dev.plan()
	require.NoError(t, err)
	addresses := map[string]bool{}
	for _, s := range children {
		config, err := readDevConfig(s.path(".json"))
		require.NoError(t, err)
		require.Equal(t, "http://"+config["listen"], s.URL)
		for _, flag := range []string{"listen", "kafka-listen", "peer-listen"} {
			require.NotRegexp(t, `:(0|808\d|909\d|707\d)$`, config[flag])
			addresses[config[flag]] = true
		}
	}
	require.Len(t, addresses, 9)
}

// reserveForDev gives reserved ports to the servers of "dev". The ports that it picks by itself are
// free for all while a server is down.
func reserveForDev(t *testing.T, names ...string) {
	require.NoError(t, os.Mkdir("tidemark-dev", 0o700))
	for _, name := range names {
		config := fmt.Sprintf(`{"listen": %q, "kafka-listen": %q, "peer-listen": %q}`, ports.Reserve(t), ports.Reserve(t), ports.Reserve(t))
		write(t, "tidemark-dev/"+name+".json", config)
	}
}

func TestDevSurvivesAKilledMemberAndItsOwnEnd(t *testing.T) {
	install(t)
	t.Chdir(t.TempDir())
	reserveForDev(t, "a", "b", "c")
	t.Setenv("TIDEMARK_NAME", "not for the children")
	dev, banner, stdout := spawn(t, "tidemark", "dev", "--servers", "3", "--free-ports")
	t.Setenv("TIDEMARK_NAME", "a")
	rows := devRow.FindAllStringSubmatch(banner, -1)
	require.Len(t, rows, 3, banner)
	t.Setenv("TIDEMARK_SERVER", regexp.MustCompile(`TIDEMARK_SERVER=(\S+)`).FindStringSubmatch(banner)[1])
	t.Run("kcat sees all members", func(t *testing.T) {
		need.Programs(t, "kcat")
		brokers, err := exec.Command("kcat", "-L", "-b", rows[1][2]).CombinedOutput()
		require.NoError(t, err, "%s", brokers)
		require.Contains(t, string(brokers), " 3 brokers:")
	})

	tidemark("transfer", "a").ok(t)
	tidemark("append", "before").ok(t)
	pid, _ := strconv.Atoi(rows[0][3])
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
	tidemark("append", "after").ok(t)
	advice := until(t, stdout, "serve --config")
	require.Contains(t, advice, "a has ended (signal: killed)")
	byHand, _, _ := spawn(t, strings.Fields(advice[strings.Index(advice, "  "):])...)
	eventually(t, "good health", func() bool { return tidemark("status").code == exitDone })

	require.NoError(t, dev.Signal(os.Kill))
	require.NoError(t, byHand.Signal(os.Kill))
	for _, row := range rows {
		eventually(t, row[1]+" ends", func() bool { return !listens(row[2]) })
	}

	dev, banner, _ = spawn(t, "tidemark", "dev")
	require.Contains(t, banner, rows[2][2])
	eventually(t, "the records", func() bool { return tidemark("read", "--values").stdout == "before\nafter\n" })
	require.NoError(t, dev.Stop(syscall.SIGINT))
	require.False(t, listens(rows[2][2]))
}

func listens(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
