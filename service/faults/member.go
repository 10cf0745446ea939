//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

const (
	clientPort = "8080"
	kafkaPort  = "9092"
	peerPort   = "7000"

	dumpStacks = syscall.SIGQUIT
)

// member is a place for a server: a host, and a data directory.
type member struct {
	name string
	host

	program     string   // of the next start
	clientFlags []string // of the next start
	peerFlags   []string // of the next start in a cluster
	data        string
	descriptors int      // the limit of the next start; 0 leaves it as it is
	joined      bool     // the cluster has it
	process     *process // the last one; nil before the first start
}

// host is a network namespace with an address.
type host struct {
	namespace string // also the name of the link to it
	ip        string
	client    *client.Client // pinned to this address, and without retries
}

// process is one run of a server.
type process struct {
	*daemon.Process
	doomed bool // the row expects it to end
}

func (m *member) address() string     { return m.ip + ":" + clientPort }
func (m *member) peerAddress() string { return m.ip + ":" + peerPort }

func addresses(members []*member) string {
	var list []string
	for _, m := range members {
		list = append(list, m.address())
	}
	return strings.Join(list, ",")
}

func (m *member) running() bool { return m.process != nil && !isClosed(m.process.Done()) }

// end returns the high watermark by a linearizable read.
func (m *member) end() (uint64, error) {
	offsets, err := ask(m.client.Log(logName).Linearizable().Offsets)
	return offsets.GetHighWatermark(), err
}

// prepare makes places for n servers, and starts none.
func (r *rig) prepare(n int) {
	r.must(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)) // of the rig's own namespace
	for i := 1; i <= n; i++ {
		m := &member{name: fmt.Sprint("m", i), host: host{namespace: fmt.Sprint("host", i), ip: fmt.Sprintf("10.0.%d.2", i)}}
		m.program, m.data = r.program, filepath.Join(r.dir, m.name)
		m.clientFlags = []string{"--allow-anonymous", "--kafka-allow-anonymous"}
		m.peerFlags = []string{"--peer-allow-anonymous"}
		r.connect(m, fmt.Sprintf("10.0.%d.1", i))
		var err error
		m.client, err = client.New(m.address(), &client.Options{Pinned: true, RetryFor: -1, NoIdempotence: true})
		r.must(err)
		r.members = append(r.members, m)
	}
}

// begin starts a cluster of n voters, and the load.
func (r *rig) begin(n int) {
	if r.members == nil {
		r.prepare(n)
	}
	r.foundWithLogs(r.members[0])
	for _, m := range r.members[1:n] {
		r.add(m)
	}
	r.startLoad()
	r.settle()
}

// beginIdle makes voters of all prepared members, and starts no load. The logs come last, so their
// preferred leaders are spread.
func (r *rig) beginIdle() {
	r.found(r.members[0])
	for _, m := range r.members[1:] {
		r.add(m)
	}
	r.createLogs(1 << 20)
	r.settle()
}

func (r *rig) found(m *member) {
	m.joined = true
	r.launch(m, append(m.inCluster(), "--bootstrap")...)
	r.awaitAnswer(m)
	r.await("the first leader", func() bool { status, _ := ask(m.client.Status); return status.GetLeaderId() != "" })
}

// foundWithLogs founds a cluster of one, with the logs of the load. Such a cluster takes clients only if
// it has begun as a single server.
func (r *rig) foundWithLogs(m *member) {
	r.launch(m)
	r.awaitAnswer(m)
	r.stop(m)
	r.found(m)
	r.createLogs(1 << 20)
}

// createLogs creates the logs of the load.
func (r *rig) createLogs(segmentBytes uint32) {
	r.createLog(logName, segmentBytes)
	if n := uint32(len(r.mu.wide)); n > 0 {
		config := &client.LogConfig{Partitions: n, SegmentBytes: 64 << 10} // small, so that the short rows seal segments
		_, err := r.members[0].client.CreateLog(context.Background(), wideName, config)
		r.must(err)
	}
}

func (r *rig) createLog(name string, segmentBytes uint32) {
	_, err := r.members[0].client.CreateLog(context.Background(), name, &client.LogConfig{SegmentBytes: segmentBytes})
	r.must(err)
}

func (r *rig) add(m *member, flags ...string) {
	r.start(m)
	r.tidemark(append([]string{"members", "add", m.name, m.peerAddress()}, flags...)...)
	m.joined = true
}

// replace gives a member that has ended an empty directory and a new id.
func (r *rig) replace(m *member) {
	r.wipe(m)
	r.tidemark("members", "replace", m.name)
	m.joined = true
	r.settle()
}

// wipe starts a member that has ended on an empty directory.
func (r *rig) wipe(m *member) {
	r.must(os.RemoveAll(m.data))
	m.joined = false
	r.start(m)
}

func (r *rig) launch(m *member, flags ...string) {
	r.note("start %s", m.name)
	enter := []string{"--net=/run/netns/" + m.namespace}
	if m.descriptors > 0 {
		enter = append(enter, "prlimit", fmt.Sprint("--nofile=", m.descriptors))
	}
	cmd := exec.Command("nsenter", slices.Concat(enter, []string{m.program, "serve"}, r.serveFlags(m), flags)...)
	p, err := daemon.Start(cmd, filepath.Join(r.dir, m.name+".log"))
	r.must(err)
	m.process = &process{Process: p}
}

func (r *rig) serveFlags(m *member) []string {
	return slices.Concat([]string{
		"--name", m.name, "--data", m.data, "--listen", m.address(), "--kafka-listen", m.ip + ":" + kafkaPort, "--insecure", "--reserve", "0",
	}, m.clientFlags, r.flags)
}

// inCluster returns the flags that make a server a member.
func (m *member) inCluster() []string {
	return append([]string{"--peer-listen", m.peerAddress()}, m.peerFlags...)
}

// spawn starts servers, and does not wait.
func (r *rig) spawn(members ...*member) {
	for _, m := range members {
		r.launch(m, m.inCluster()...)
	}
}

// start starts servers, and waits until they answer.
func (r *rig) start(members ...*member) {
	r.spawn(members...)
	for _, m := range members {
		r.awaitAnswer(m)
	}
}

func (r *rig) awaitAnswer(m *member) {
	r.await(m.name+" to answer", func() bool { _, err := ask(m.client.Status); return err == nil })
}

func (r *rig) signal(m *member, signal syscall.Signal) {
	r.note("%s: signal %d (%v)", m.name, signal, signal)
	m.process.Signal(signal) // fails only if it has ended
}

// end sends a signal to all of the servers, and then waits until they have ended.
func (r *rig) end(signal syscall.Signal, members []*member) {
	for _, m := range members {
		r.checkAlive(m)
		m.process.doomed = true
		r.signal(m, signal)
	}
	for _, m := range members {
		select {
		case <-m.process.Done():
		case <-time.After(patience):
			r.fatal("%s still runs %v after signal %d", m.name, patience, signal)
		}
	}
}

func (r *rig) kill(members ...*member) { r.end(syscall.SIGKILL, members) }

func (r *rig) stop(members ...*member) {
	r.end(syscall.SIGTERM, members)
	for _, m := range members {
		if !m.process.Wait().Success() {
			r.fatal("%s stopped with %v: %s", m.name, m.process.Wait(), r.lastWords(m))
		}
	}
}

// awaitFailure waits until a server ends by itself, with an exit code above 0 and a text in its
// output.
func (r *rig) awaitFailure(m *member, text string) {
	m.process.doomed = true
	r.await(m.name+" to end", func() bool { return !m.running() })
	words := r.lastWords(m)
	if m.process.Wait().ExitCode() <= 0 || !strings.Contains(words, text) || strings.Contains(words, "goroutine ") {
		r.fatal("%s ended with %v, want an error with %q: %s", m.name, m.process.Wait(), text, words)
	}
}

func (r *rig) checkAlive(m *member) {
	if m.process != nil && !m.process.doomed && !m.running() {
		r.fatal("%s ended by itself with %v: %s", m.name, m.process.Wait(), r.lastWords(m))
	}
}

// lastWords returns the end of what the last process of m has printed.
func (r *rig) lastWords(m *member) string {
	return strings.TrimSpace(m.process.LastOutput(2000))
}
