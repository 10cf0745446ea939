package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/ports"
)

// members are the names of the servers of each cluster.
var members = []string{"a", "b", "c"}

func (p plan) clusterRows() []row {
	return append(p.clusterRowsOver(overGRPC, "gRPC", ""), p.clusterRowsOver(overKafka, "Kafka", "kafka-")...)
}

func (p plan) clusterRowsOver(via protocol, name, prefix string) []row {
	const writers = 64
	const bare, jetStream, etcd = "bare wal", "JetStream R3, sync_always", "etcd 3.7, 3 members"
	disk, three, single := slowDisk(p.sync), "3 members, "+name, "1 server, "+name
	one := latency(p.period)
	rates := func(many work) []line {
		return []line{
			{three, disk.threeMembers(via), many, nil},
			{bare, nil, disk.bareRate(writers, p.period), nil},
			{single, disk.oneServer(via), many, &bar{">=", 0.7}},
			{jetStream, disk.startJetStream, many, &bar{">=", 3}},
			{etcd, disk.startEtcd, many, &bar{">=", 3}},
		}
	}
	return []row{
		{prefix + "latency", "1 client, p50", "µs", p.rounds, []line{
			{three, disk.threeMembers(via), one, nil},
			{bare, nil, disk.bareLatency(p.period), &bar{"<=", 1.25}},
			{single, disk.oneServer(via), one, nil},
			{jetStream, disk.startJetStream, one, nil},
			{etcd, disk.startEtcd, one, nil},
		}},
		{prefix + "clients", "64 writers, a client each", "records/s", p.rounds, rates(closedLoop(writers, p.period))},
		{prefix + "shared", "64 writers, one client", "records/s", p.rounds, rates(sharedLoop(writers, p.period))},
		{prefix + "disk", fmt.Sprintf("%d MiB in records of 1 KiB", p.diskMiB), "bytes a byte", 1, []line{
			{three, disk.threeMembers(via), diskUse(writers, p.diskMiB<<10), &bar{"<=", 1.15}},
		}},
	}
}

// slowDisk is the time that it adds to each sync of a program. With 0, no strace runs.
type slowDisk time.Duration

// command returns the command line that runs a program from bin on this disk.
//
// With -D the program stays our child, so signals and CPU times are its own. Strace stops a new
// thread at every system call, for 18 µs, until the thread makes one that is traced. Therefore it
// also traces sigaltstack, which each thread of a Go program calls at its start.
func (d slowDisk) command(bin, program string, args ...string) []string {
	command := append([]string{filepath.Join(bin, program)}, args...)
	if d == 0 {
		return command
	}
	return append([]string{
		"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=fdatasync,fsync,sigaltstack",
		"-e", fmt.Sprintf("inject=fdatasync,fsync:delay_enter=%d", time.Duration(d).Microseconds()),
	}, command...)
}

func (d slowDisk) bareLatency(period time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		median, _, err := d.runBare(ctx, t, 1, period)
		return result{value: median}, err
	}
}

func (d slowDisk) bareRate(writers int, period time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		_, rate, err := d.runBare(ctx, t, writers, period)
		return result{value: rate}, err
	}
}

func (d slowDisk) runBare(ctx context.Context, t *trial, writers int, period time.Duration) (median, rate float64, err error) {
	command := d.command(t.bin, "bare", "-dir", t.dir, "-for", period.String(),
		"-writers", strconv.Itoa(writers), "-size", strconv.Itoa(recordSize))
	output, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err == nil {
		_, err = fmt.Sscan(string(output), &median, &rate)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%w\n%s", err, output)
	}
	return median, rate, nil
}

// protocol connects a client to a Tidemark server.
type protocol func(*peer.Process) (conn, error)

func overGRPC(p *peer.Process) (conn, error)  { return dialTidemark(p.Address) }
func overKafka(p *peer.Process) (conn, error) { return dialKafka(p.Kafka) }

func (d slowDisk) oneServer(via protocol) starter {
	return func(_ context.Context, bin, dir string) (server, error) {
		p, err := peer.ServeBy(dir, d.command(bin, "tidemark", "serve"))
		return alone(p, func() (conn, error) { return via(p) }), err
	}
}

func (d slowDisk) threeMembers(via protocol) starter {
	return func(ctx context.Context, bin, dir string) (server, error) {
		group, err := startCluster(ctx, dir, d.command(bin, "tidemark", "serve"))
		return server{group, func() (conn, error) { return via(group[0]) }}, err
	}
}

// startCluster starts three members with a command line that ends with "tidemark serve".
func startCluster(ctx context.Context, dir string, serve []string) (peer.Group, error) {
	peers, err := freeAddresses(len(members))
	if err != nil {
		return nil, err
	}
	group, err := startMembers(dir, func(i int, dir string) (*peer.Process, error) {
		command := slices.Concat(serve, []string{"--name", members[i], "--peer-listen", peers[i]})
		if i == 0 {
			command = append(command, "--bootstrap")
		}
		return peer.ServeBy(dir, command)
	})
	if err != nil {
		return nil, err
	}
	if err := join(ctx, group[0].Address, peers); err != nil {
		group.Kill()
		return nil, err
	}
	return group, nil
}

// join adds the other members to the founder at address. It returns once all vote, and the founder
// leads.
func join(ctx context.Context, address string, peers []string) error {
	c, err := client.New(address, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := 1; i < len(members); i++ {
		if _, err := c.AddMember(ctx, &client.AddMemberRequest{Id: members[i], PeerAddress: peers[i]}); err != nil {
			return err
		}
	}
	err = await(ctx, func(ctx context.Context) error {
		status, err := c.Status(ctx)
		if err != nil {
			return err
		}
		unsettled := slices.ContainsFunc(status.Members, func(m *client.Member) bool { return !m.Settled })
		if unsettled || len(status.Members) != len(members) {
			return fmt.Errorf("the members have not settled: %v", status.Members)
		}
		return nil
	})
	if err == nil {
		_, err = c.TransferLeadership(ctx, members[0])
	}
	return err
}

// startMembers calls start for each member, with a new directory below dir.
func startMembers(dir string, start func(i int, dir string) (*peer.Process, error)) (group peer.Group, err error) {
	for i, name := range members {
		var p *peer.Process
		own := filepath.Join(dir, name)
		if err = os.Mkdir(own, 0o700); err == nil {
			p, err = start(i, own)
		}
		if err != nil {
			group.Kill()
			return nil, err
		}
		group = append(group, p)
	}
	return group, nil
}

// reserved holds the ports of all servers until the program ends.
var reserved struct {
	sync.Mutex
	ports.Set
}

// freeAddresses reserves n addresses on loopback. The members of a cluster must know each other's
// before they start.
func freeAddresses(n int) (addresses []string, err error) {
	reserved.Lock()
	defer reserved.Unlock()
	for range n {
		address, err := reserved.Reserve()
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// await calls try until it succeeds. It gives a call two seconds, and gives up after 30.
func await(ctx context.Context, try func(context.Context) error) error {
	return awaitFor(ctx, 30*time.Second, try)
}

// awaitFor is await with another limit. A call gets a fifteenth of it.
func awaitFor(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		once, cancel := context.WithTimeout(ctx, limit/15)
		err := try(once)
		cancel()
		if err == nil {
			return nil
		}
		if sleep(ctx, 20*time.Millisecond); ctx.Err() != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}
