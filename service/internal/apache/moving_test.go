package apache

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/internal/testkit/manual"
	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// The sh blocks of the page, in their order. The test does the work of the first one itself.
const (
	nameSides = iota
	findObstacles
	writeSettings
	startMirror
	compareTopic
	describeGroup
	setTimestampType
	blocks
)

// scripts has the main class of each script of Kafka's distribution. Maven Central lacks the scripts.
var scripts = map[string]string{
	"connect-mirror-maker.sh":   "connect.mirror.MirrorMaker",
	"kafka-configs.sh":          "tools.ConfigCommand",
	"kafka-console-consumer.sh": "tools.consumer.ConsoleConsumer",
	"kafka-consumer-groups.sh":  "tools.consumer.group.ConsumerGroupCommand",
	"kafka-groups.sh":           "tools.GroupsCommand",
	"kafka-topics.sh":           "tools.TopicCommand",
	"kafka-transactions.sh":     "tools.TransactionsCommand",
}

func TestMovingFromKafkaAndBack(t *testing.T) {
	Need(t)
	need.Programs(t, "sh")
	t.Parallel()
	kafka := connect(t, StartBroker(t, "transaction.state.log.num.partitions=1"))
	kafka.createTopics(t)
	kafka.write(t, "early", 10)
	abortATransaction(t, kafka) // from here on, the offsets of the sides differ
	kafka.writeLarge(t)
	kafka.commit(t, "audit")
	kafka.commit(t, "billing")
	c := startCluster(t, "a", "b", "c")
	tidemark := connect(t, c.brokers())

	// The commands that only look run beside the rest.
	var looking sync.WaitGroup
	defer looking.Wait()
	there := newMove(t, kafka, tidemark)
	looking.Go(func() {
		assert.Regexp(t, `(?s)payments .*billing +Classic.*Topic: large\t[^\n]*max.message.bytes=10485760`, there.run(findObstacles))
	})
	there.mirror(c, "there")
	looking.Go(func() {
		var sums []string
		for range 5 { // as the page says: on a busy machine, a consumer may time out before its first record
			if sums = strings.Split(there.run(compareTopic), "\n"); len(sums) == 3 && sums[0] == sums[1] && !strings.HasSuffix(sums[0], " 0") {
				return
			}
		}
		t.Errorf("the checksums and sizes are %q, want two equal ones above 0", sums)
	})
	looking.Go(func() { assert.Regexp(t, `billing +orders +1 +\d+ +\d+ +0 `, there.run(describeGroup)) })
	empty := connect(t, StartBroker(t))
	looking.Wait()
	left, err := kafka.ListTopics(t.Context())
	require.NoError(t, err)
	require.Equal(t, names, left.Names(), "the mirror has written to the old side")

	newMove(t, tidemark, empty).mirror(c, "back")
	native, err := empty.DescribeTopicConfigs(t.Context(), "default")
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(native[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" && c.MaybeValue() == "-1" }),
		"a log with Tidemark's defaults must not get Kafka's seven days")
}

func abortATransaction(t *testing.T, s side) {
	client := connect(t, s.brokers, kgo.TransactionalID("payments")).client
	require.NoError(t, client.BeginTransaction())
	for _, p := range partitions {
		client.Produce(t.Context(), &kgo.Record{Topic: p.topic, Partition: p.n, Key: []byte("aborted"), Value: []byte("aborted")}, nil)
	}
	require.NoError(t, client.Flush(t.Context()))
	require.NoError(t, client.EndTransaction(t.Context(), kgo.TryAbort))
}

// move follows the page in one direction.
type move struct {
	t        *testing.T
	old, new side
	dir      string
	blocks   [][]string
}

func newMove(t *testing.T, old, new side) *move {
	m := &move{t, old, new, t.TempDir(), regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(manual.Page(t, "server/moving-from-kafka.md"), -1)}
	require.Len(t, m.blocks, blocks)
	require.Regexp(t, `^OLD=\S+ NEW=\S+\n$`, m.blocks[nameSides][1])
	for name, class := range scripts {
		classpath := Need(t)
		if strings.HasPrefix(class, "connect.") {
			classpath = connectors
		}
		script := fmt.Sprintf("#!/bin/sh\nexec '%s' \"$@\"\n", strings.Join(javaWith(t, classpath, "org.apache.kafka."+class).Args, "' '"))
		require.NoError(t, os.WriteFile(filepath.Join(m.dir, name), []byte(script), 0o700))
	}
	return m
}

func (m *move) shell(commands string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-ec", commands)
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "OLD="+m.old.brokers, "NEW="+m.new.brokers, "PATH="+m.dir+":"+os.Getenv("PATH"))
	return cmd
}

// run returns the output of a block.
func (m *move) run(block int) string {
	var stderr strings.Builder
	cmd := m.shell(m.blocks[block][1])
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	assert.NoError(m.t, err, "%s%s%s", m.blocks[block][1], output, &stderr)
	return string(output)
}

// mirror runs MirrorMaker while the applications write, and a leader of Tidemark dies. It checks the
// page's list of what arrives.
func (m *move) mirror(c cluster, label string) {
	t, rounds := m.t, scale.Pick(m.t, 12, 12, 12, 500)
	m.run(writeSettings)
	// Without these two settings, the JVM would search all jars for plugins for many seconds.
	mirror := daemon.StartFor(t, "MirrorMaker on the way "+label, m.shell(
		"printf '%s=service_load\n' plugin.discovery new.plugin.discovery >>mirror.properties; exec "+m.blocks[startMirror][1]))
	mirror.Await(t, func() error {
		ends, err := m.new.ListEndOffsets(t.Context(), "orders")
		if end, _ := ends.Lookup("orders", 0); end.Offset <= 0 {
			return fmt.Errorf("no record has arrived: %v", err)
		}
		return nil
	})
	altered, err := m.old.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.bytes", Value: new(fmt.Sprint(len(label) << 30))}}, "orders")
	require.NoError(t, err)
	require.NoError(t, altered[0].Err)

	leader := leaderOf(t, c, "orders", 0)
	m.old.write(t, label+"-before", rounds)
	leader.Kill()
	m.old.write(t, label+"-after", rounds)
	m.old.write(t, label+"-last", 1)
	m.old.commit(t, "billing")
	want, got := m.old.read(t, mirror, label+"-last"), m.new.read(t, mirror, label+"-last")
	for _, p := range partitions {
		require.Equal(t, contents(want[p], 0), contents(got[p], 0), p)
	}
	leader.start(t)
	c.settle(t)

	m.checkGroups(mirror, want, got)
	mirror.Await(t, func() error { return m.compareConfigs(`message\.timestamp\.|min\.insync|unclean\.|remote\.`) })
	mirror.Kill()
	m.run(setTimestampType)
	require.Equal(t, "LogAppendTime", m.new.configs(t)["logins message.timestamp.type"])
}

// checkGroups wants billing, which has read all, at the end of the copy. The group audit lags, and must skip nothing.
func (m *move) checkGroups(mirror *daemon.Process, old, new map[partition][]*kgo.Record) {
	t := m.t
	mirror.Await(t, func() error {
		billing, err := m.new.FetchOffsets(t.Context(), "billing")
		for _, p := range partitions {
			if got, _ := billing.Lookup(p.topic, p.n); got.At != new[p][len(new[p])-1].Offset+1 {
				return fmt.Errorf("billing is at offset %d of %v, not at its end: %v", got.At, p, err)
			}
		}
		return nil
	})
	before, err := m.old.FetchOffsets(t.Context(), "audit")
	require.NoError(t, err)
	after, err := m.new.FetchOffsets(t.Context(), "audit")
	require.NoError(t, err)
	arrived := 0
	for _, p := range partitions {
		if to, ok := after.Lookup(p.topic, p.n); ok {
			from, _ := before.Lookup(p.topic, p.n)
			unread, ahead := contents(old[p], from.At), contents(new[p], to.At)
			require.Equal(t, unread, ahead[max(0, len(ahead)-len(unread)):], p)
			arrived++
		}
	}
	require.NotZero(t, arrived)
	t.Logf("the group that lags has a position in %d of %d partitions", arrived, len(partitions))
}

func (m *move) compareConfigs(except string) error {
	want, got, excluded := m.old.configs(m.t), m.new.configs(m.t), regexp.MustCompile(except)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if got[name] != want[name] && !excluded.MatchString(name) {
			return fmt.Errorf("%s is %q, want %q", name, got[name], want[name])
		}
	}
	return nil
}
