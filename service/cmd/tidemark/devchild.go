package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/internal/textfile"
)

// childVariable tells "serve" to stop when its stdin ends. That happens on every system when "dev"
// ends, also by SIGKILL.
const childVariable = "TIDEMARK_DEV_CHILD"

// interruptSkew is how much later than its children "dev" may notice a Ctrl-C.
const interruptSkew = 100 * time.Millisecond

// untilDevEnds returns a context that ends with the "dev" that has started this process, if any.
func (t *tool) untilDevEnds() context.Context {
	if os.Getenv(childVariable) == "" {
		return context.Background()
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, t.stdin)
		cancel()
	}()
	return ctx
}

// child is one server of "dev".
type child struct {
	// Set by plan.
	Name       string `json:"name"`
	URL        string `json:"url"`
	Kafka      string `json:"kafka"`
	Peer       string `json:"peer"`
	dir, elect string
	config     map[string]string // the flags of serve
	ended      chan struct{}

	// Set by start.
	PID     int `json:"pid"`
	process *exec.Cmd
	stdin   io.Closer
}

// path returns the data directory, or a file next to it.
func (s *child) path(suffix string) string { return filepath.Join(s.dir, s.Name+suffix) }

func (s *child) hasData() bool {
	names, _ := os.ReadDir(s.path(""))
	return len(names) > 0
}

// plan writes a file for "serve --config" for each server. It keeps what an earlier run or the user
// has put there.
func (c *devCommand) plan() (children []*child, err error) {
	if err := os.MkdirAll(c.Data, 0o750); err != nil {
		return nil, err
	}
	var taken []net.Listener // held, so that no port comes up twice
	defer func() {
		for _, l := range taken {
			l.Close()
		}
	}()
	for i := range maxDevServers {
		s := &child{Name: string(rune('a' + i)), dir: c.Data, ended: make(chan struct{})}
		config, err := readDevConfig(s.path(".json"))
		if err != nil {
			return nil, err
		} else if len(config) == 0 && i >= c.Servers {
			break
		}
		for flag, port := range map[string]int{"listen": 8080 + i, "kafka-listen": 9092 + i, "peer-listen": 7070 + i} {
			if c.FreePorts {
				port = 0
			}
			l, err := net.Listen("tcp", cmp.Or(config[flag], fmt.Sprint("127.0.0.1:", port)))
			if err != nil {
				return nil, advise(err, "Stop the program that has this port. Or begin a cluster with --free-ports and another --data.")
			}
			taken, config[flag] = append(taken, l), l.Addr().String()
		}
		if s.elect = *cmp.Or(c.Elect, new(cmp.Or(config["elect"], "raft"))); i > 0 {
			s.elect = children[0].elect
		}
		s.URL, s.Kafka, s.Peer, s.config = "http://"+config["listen"], config["kafka-listen"], config["peer-listen"], config
		children = append(children, s)
	}
	for _, s := range children { // only now, so that a busy port leaves no file
		if err := s.writeConfig(); err != nil {
			return nil, err
		}
	}
	return children, nil
}

func readDevConfig(path string) (map[string]string, error) {
	data, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return map[string]string{}, nil
	} else if err != nil {
		return nil, err
	}
	config, err := parseConfig(data, flagsOfServe())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return config, nil
}

func (s *child) writeConfig() (err error) {
	s.config["name"], s.config["elect"] = s.Name, s.elect
	if s.config["data"], err = filepath.Abs(s.path("")); err != nil {
		return err
	}
	data, _ := json.MarshalIndent(s.config, "", "  ")
	return os.WriteFile(s.path(".json"), append(data, '\n'), 0o640)
}

// start returns when the server listens. When its process ends, s is sent to ended.
func (s *child) start(ctx context.Context, ended chan<- *child, flags ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(s.path(".log"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	defer log.Close()
	process := exec.Command(self, append([]string{"serve", "--config", s.path(".json")}, flags...)...)
	// These variables would override the configuration file.
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TIDEMARK_") })
	process.Env, process.Stderr = append(inherited, childVariable+"=1"), log
	stdout, err := process.StdoutPipe()
	if err == nil {
		s.stdin, err = process.StdinPipe()
	}
	if err == nil {
		err = process.Start()
	}
	if err != nil {
		return err
	}
	s.process, s.PID = process, process.Process.Pid
	listens := make(chan struct{})
	go func() {
		if bufio.NewScanner(stdout).Scan() { // the banner
			close(listens)
		}
		io.Copy(io.Discard, stdout)
		process.Wait()
		close(s.ended)
		ended <- s
	}()
	select {
	case <-listens:
		return nil
	case <-s.ended:
		return s.failure()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// failure says why the process has ended.
func (s *child) failure() error {
	state, why := s.process.ProcessState, ""
	if log, _ := os.ReadFile(s.path(".log")); state.ExitCode() > 0 {
		if i := strings.LastIndex("\n"+string(log), "\ntidemark: "); i >= 0 {
			why = "\n" + strings.TrimSpace(string(log[i:]))
		}
	}
	return fmt.Errorf("%s has ended (%v)%s", s.Name, state, why)
}

// stopAll stops the servers together, so none hands its leadership to another.
func stopAll(children []*child) {
	started := slices.DeleteFunc(slices.Clone(children), func(s *child) bool { return s.process == nil })
	for _, s := range started {
		s.stdin.Close()
	}
	late, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	for _, s := range started {
		select {
		case <-s.ended:
		case <-late.Done(): // the user may have paused it
			s.process.Process.Kill()
			<-s.ended
		}
	}
}
