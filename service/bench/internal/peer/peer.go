// Package peer runs servers with package daemon, and measures their use of the machine. It needs the go
// command, a working directory in or below service, and Linux. On other systems [Start] returns an error.
package peer

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// The main packages of the servers.
const (
	Tidemark = daemon.Tidemark
	NATS     = "github.com/nats-io/nats-server/v2"
	Bare     = "github.com/tidemark/tidemark/service/bench/internal/bare"
	Minimal  = "github.com/tidemark/tidemark/service/bench/internal/minimal"
)

var errNeedsLinux = errors.New("this measurement needs Linux")

// Build compiles main packages, and puts the programs into the directory bin.
func Build(ctx context.Context, bin string, packages ...string) error {
	return build(ctx, ".", bin, packages...)
}

// BuildEtcd compiles the module bench/etcd. The path bin must be absolute.
func BuildEtcd(ctx context.Context, bin string) error { return build(ctx, "bench/etcd", bin, ".") }

func build(ctx context.Context, dir, bin string, packages ...string) error {
	if err := daemon.Build(ctx, dir, bin, packages...); err != nil {
		return err
	}
	SyncDisks() // Otherwise the kernel would write the programs back during a measurement.
	return nil
}

// Process is a running server. The kernel kills it when this process ends.
type Process struct {
	*daemon.Process
	Address string // host:port
	Kafka   string // host:port; only Serve and ServeBy set it
	Data    string // the directory with all that the server stores
}

// Serve runs "tidemark serve" from bin with its defaults. Its files go below dir.
func Serve(bin, dir string) (*Process, error) {
	return ServeBy(dir, []string{filepath.Join(bin, "tidemark"), "serve"})
}

// ServeBy is Serve for a command line that ends with "tidemark serve" and any flags.
func ServeBy(dir string, command []string) (*Process, error) {
	args := slices.Concat(command[1:], []string{"--listen", "127.0.0.1:0", "--data", "data", "--json"})
	p, err := Launch(dir, command[0], args...)
	if err != nil {
		return nil, err
	}
	addresses, err := p.AwaitAddresses()
	if err == nil && addresses.Kafka == "" {
		err = errors.New("no address for Kafka clients")
	}
	if err != nil {
		p.Kill()
		return nil, p.Explain(err)
	}
	p.Address = addresses.Listen
	p.Kafka = addresses.Kafka
	return p, nil
}

// Launch runs a program in dir, and does not wait for it. The program must keep its data in the
// subdirectory "data".
func Launch(dir, program string, args ...string) (*Process, error) {
	if runtime.GOOS != "linux" {
		return nil, errNeedsLinux
	}
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	p, err := daemon.Start(cmd, filepath.Join(dir, "output"))
	if err != nil {
		return nil, err
	}
	return &Process{Process: p, Data: filepath.Join(dir, "data")}, nil
}

var address = regexp.MustCompile(`(127\.0\.0\.1:[1-9]\d*)\D`)

// Start is Launch for a program that prints its address on loopback. It waits for the address.
func Start(dir, program string, args ...string) (*Process, error) {
	p, err := Launch(dir, program, args...)
	if err != nil {
		return nil, err
	}
	match, err := p.AwaitMatch(address)
	if err != nil {
		p.Kill()
		return nil, p.Explain(err)
	}
	p.Address = match[1]
	return p, nil
}

// Stop interrupts the server and waits for it. It returns an error unless the exit code is 0.
func (p *Process) Stop() error {
	return p.Explain(p.Process.Stop(os.Interrupt))
}
