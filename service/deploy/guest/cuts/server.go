package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// serverLoad appends to all partitions at once in each round, so they use the journal. It kills the server
// once, and stops it once.
type serverLoad struct{}

const partitions = 20

func (serverLoad) work(dir string, rounds int, acknowledge func(int) error) error {
	round := 0
	ends := []struct {
		round  int
		signal os.Signal
	}{{rounds / 2, os.Kill}, {rounds * 3 / 4, os.Interrupt}, {rounds, os.Interrupt}}
	for i, end := range ends {
		err := serve(dir, end.signal, func(s server) error {
			if i == 0 {
				if _, err := s.call("PUT", "", fmt.Sprintf(`{"partitions": %d}`, partitions)); err != nil {
					return err
				}
			}
			for round < end.round {
				round++
				if err := s.appendToAll(round); err != nil {
					return err
				}
				if err := acknowledge(round); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (serverLoad) check(dir string, acknowledged int) error {
	return serve(dir, os.Kill, func(s server) error {
		if acknowledged == 0 { // the log need not exist
			return nil
		}
		for partition := range partitions {
			if err := s.check(partition, acknowledged); err != nil {
				return err
			}
		}
		return s.appendToAll(0)
	})
}

// server is the summary that "tidemark serve --json" prints.
type server struct{ URL string }

// serve starts a server, calls use, and ends the server with the signal.
func serve(dir string, end os.Signal, use func(server) error) error {
	var said strings.Builder
	cmd := exec.Command("tidemark", "serve", "--json", "--data", dir, "--listen=127.0.0.1:0", "--kafka-listen=off", "--reserve=1MiB")
	cmd.Stderr = &said
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var s server
	err = json.NewDecoder(stdout).Decode(&s)
	if err == nil {
		err = use(s)
	}
	cmd.Process.Signal(end) // it may have ended
	if exit := cmd.Wait(); err == nil && end != os.Kill {
		err = exit
	}
	if err != nil {
		return fmt.Errorf("%w; the server says: %s", err, &said)
	}
	return nil
}

func (s server) appendToAll(round int) error {
	var all errgroup.Group
	for partition := range partitions {
		all.Go(func() error {
			_, err := s.call("POST", fmt.Sprint("/records?partition=", partition), value(partition, round))
			return err
		})
	}
	return all.Wait()
}

func (s server) check(partition, acknowledged int) error {
	answer, err := s.call("GET", fmt.Sprint("/records?limit=1000&partition=", partition), "")
	if err != nil {
		return err
	}
	var page struct{ Records []struct{ Value string } }
	if err := json.Unmarshal(answer, &page); err != nil {
		return err
	}
	for i, record := range page.Records {
		if record.Value != value(partition, i+1) {
			return fmt.Errorf("record %d of partition %d is wrong", i, partition)
		}
	}
	if len(page.Records) < acknowledged {
		return fmt.Errorf("lost records: partition %d has %d, and %d were acknowledged", partition, len(page.Records), acknowledged)
	}
	return nil
}

func (s server) call(method, path, body string) ([]byte, error) {
	request, err := http.NewRequest(method, s.URL+"/v1/logs/t"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Timeout: 5 * time.Minute}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s", method, path, answer)
	}
	return answer, err
}
