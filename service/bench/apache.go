package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

// apacheSettings make each process both broker and controller, with a replica of each partition. As in Tidemark, an
// append needs a majority. A deleted topic frees its space at once. All other settings are the defaults.
const apacheSettings = `process.roles=broker,controller
node.id=%d
listeners=PLAINTEXT://%s,CONTROLLER://%s
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
default.replication.factor=%[5]d
offsets.topic.replication.factor=%[5]d
min.insync.replicas=%[6]d
transaction.state.log.replication.factor=%[5]d
transaction.state.log.min.isr=%[6]d
log.dirs=data
log.segment.delete.delay.ms=100
`

// jvmFlags are those of kafka-server-start.sh and kafka-run-class.sh, without JMX and the log files.
var jvmFlags = []string{
	"-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true",
	"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
}

// apacheJars returns a directory with the jars of the Kafka that the tests use. It installs them once.
func apacheJars(ctx context.Context) (string, error) {
	dir, err := lineFrom(ctx, "go", "list", "-f", "{{.Dir}}", "github.com/tidemark/tidemark/service/internal/apache")
	if err != nil {
		return "", err
	}
	return lineFrom(ctx, filepath.Join(dir, "install.sh"), "kafka")
}

// lineFrom runs a program that prints one line, and returns the line.
func lineFrom(ctx context.Context, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	line, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", program, err, &stderr)
	}
	return strings.TrimSpace(string(line)), nil
}

func execute(ctx context.Context, dir, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, output)
	}
	return nil
}

// brokers keeps Apache Kafka running from one heat to the next, so that its JVMs stay warm.
type brokers struct {
	dir   string
	group peer.Group // nil: none run
}

// start starts n brokers, unless they run already.
func (b *brokers) start(ctx context.Context, n int) (_ peer.Group, err error) {
	if b.group != nil {
		return b.group, nil
	}
	if err := os.Mkdir(b.dir, 0o700); err != nil {
		return nil, err
	}
	b.group, err = startApache(ctx, b.dir, n)
	return b.group, err
}

func (b *brokers) remove() {
	b.group.Kill()
	b.group = nil
	os.RemoveAll(b.dir)
}

// clear ends a heat. It deletes the topics of a cluster, and waits until their files are gone. It removes a single broker:
// a new one warms up quickly, and compiles its code for the next load alone.
func (b *brokers) clear(ctx context.Context) error {
	if len(b.group) <= 1 {
		b.remove()
		return nil
	}
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(b.group[0].Kafka))
	if err != nil {
		return err
	}
	defer admin.Close()
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	deleted, err := admin.DeleteTopics(ctx, topics.Names()...)
	if err := errors.Join(err, deleted.Error()); err != nil {
		return err
	}
	return awaitFor(ctx, widePatience, func(context.Context) error {
		left, err := fs.Glob(os.DirFS(b.dir), "*/data/"+topicPrefix+"*")
		if len(left) > 0 {
			return fmt.Errorf("the brokers still have %d replicas of deleted topics", len(left))
		}
		return err
	})
}

// startApache starts n brokers of Apache Kafka with their files below dir, and waits until all have joined. Each of
// extra is a line for their settings.
func startApache(ctx context.Context, dir string, n int, extra ...string) (peer.Group, error) {
	jars, err := apacheJars(ctx)
	if err != nil {
		return nil, fmt.Errorf("get Apache Kafka, or pass -apache=false: %w", err)
	}
	addresses, err := freeAddresses(2 * n)
	if err != nil {
		return nil, err
	}
	brokers, controllers := addresses[:n], addresses[n:]
	var voters []string
	for i, address := range controllers {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, address))
	}
	var group peer.Group
	for i := range n {
		settings := fmt.Sprintf(apacheSettings, i+1, brokers[i], controllers[i], strings.Join(voters, ","), n, n/2+1)
		p, err := launchBroker(ctx, dir, jars, settings+strings.Join(extra, "\n"))
		if err != nil {
			group.Kill()
			return nil, err
		}
		p.Kafka = brokers[i]
		group = append(group, p)
	}
	if err := awaitBrokers(ctx, brokers); err != nil {
		group.Kill()
		return nil, group.Explain(err)
	}
	return group, nil
}

func launchBroker(ctx context.Context, root, jars, settings string) (*peer.Process, error) {
	dir, err := os.MkdirTemp(root, "broker-")
	if err != nil {
		return nil, err
	}
	const file, clusterID = "server.properties", "tidemark-bench-kafka-A"
	if err := os.WriteFile(filepath.Join(dir, file), []byte(settings), 0o600); err != nil {
		return nil, err
	}
	java := func(args ...string) []string { return slices.Concat(jvmFlags, []string{"-cp", jars + "/*"}, args) }
	if err := execute(ctx, dir, "java", java("kafka.tools.StorageTool", "format", "-t", clusterID, "-c", file)...); err != nil {
		return nil, err
	}
	return peer.Launch(dir, "java", java("kafka.Kafka", file)...)
}

func awaitBrokers(ctx context.Context, addresses []string) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(retryAfter))
	if err != nil {
		return err
	}
	defer c.Close()
	return awaitFor(ctx, widePatience, func(ctx context.Context) error {
		joined, err := kadm.NewClient(c).ListBrokers(ctx)
		if err == nil && len(joined) < len(addresses) {
			return fmt.Errorf("%d of %d brokers have joined", len(joined), len(addresses))
		}
		return err
	})
}
