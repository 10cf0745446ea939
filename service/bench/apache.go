package main

import (
	"context"
	"fmt"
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
// append needs a majority. All other settings are the defaults.
const apacheSettings = `process.roles=broker,controller
node.id=%d
listeners=PLAINTEXT://%s,CONTROLLER://%s
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
default.replication.factor=%d
min.insync.replicas=%d
log.dirs=data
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

// startApache starts n brokers of Apache Kafka with their files below dir, and waits until all have joined.
func startApache(ctx context.Context, dir string, n int) (peer.Group, error) {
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
		p, err := launchBroker(ctx, dir, jars, settings)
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
