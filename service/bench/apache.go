package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

// apacheSettings make one process both broker and controller. All other settings are the defaults.
const apacheSettings = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
controller.listener.names=CONTROLLER
controller.quorum.voters=1@%[2]s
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

// startApache starts Apache Kafka with its files below dir, and waits until it answers.
func startApache(ctx context.Context, dir string) (peer.Group, error) {
	jars, err := apacheJars(ctx)
	if err != nil {
		return nil, fmt.Errorf("get Apache Kafka, or pass -apache=false: %w", err)
	}
	addresses, err := freeAddresses(2)
	if err != nil {
		return nil, err
	}
	const settings, clusterID = "server.properties", "tidemark-bench-kafka-A"
	if err := os.WriteFile(filepath.Join(dir, settings), fmt.Appendf(nil, apacheSettings, addresses[0], addresses[1]), 0o600); err != nil {
		return nil, err
	}
	java := func(args ...string) []string { return slices.Concat(jvmFlags, []string{"-cp", jars + "/*"}, args) }
	if err := execute(ctx, dir, "java", java("kafka.tools.StorageTool", "format", "-t", clusterID, "-c", settings)...); err != nil {
		return nil, err
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(addresses[0]))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	p, err := peer.Launch(dir, "java", java("kafka.Kafka", settings)...)
	if err != nil {
		return nil, err
	}
	p.Kafka = addresses[0]
	group := peer.Group{p}
	if err := awaitFor(ctx, widePatience, c.Ping); err != nil {
		p.Kill()
		return nil, group.Explain(err)
	}
	return group, nil
}
