package daemon

import (
	"encoding/json"
	"fmt"
	"regexp"
	"time"
)

// Addresses are the listeners of a tidemark server, each as host:port.
type Addresses struct {
	Listen string `json:"listen"` // for gRPC and HTTP
	Kafka  string `json:"kafka"`
}

// summaryLine matches the line that "tidemark serve --json" prints once it serves.
var summaryLine = regexp.MustCompile(`(?m)^\{"url":.*\n`)

// AwaitAddresses waits until "tidemark serve --json" serves.
func (p *Process) AwaitAddresses() (Addresses, error) {
	var addresses Addresses
	match, err := p.AwaitMatch(summaryLine)
	if err == nil {
		err = json.Unmarshal([]byte(match[0]), &addresses)
	}
	return addresses, err
}

// AwaitMatch waits until the output matches, and returns the match with its groups. It fails if the
// process ends first.
func (p *Process) AwaitMatch(pattern *regexp.Regexp) (match []string, err error) {
	err = p.poll(5*time.Millisecond, func() error {
		match = pattern.FindStringSubmatch(p.Output())
		if match == nil {
			return fmt.Errorf("the output does not match %s", pattern)
		}
		return nil
	})
	return match, err
}

// poll calls check until it returns nil. After the end of the process it calls check once more, since
// the process may have done its part just before.
func (p *Process) poll(every time.Duration, check func() error) error {
	deadline := time.After(patience)
	ended := false
	for {
		err := check()
		if err == nil {
			return nil
		}
		if ended {
			return fmt.Errorf("%w, and the process has ended: %v", err, p.Wait())
		}
		select {
		case <-p.done:
			ended = true
		case <-deadline:
			return fmt.Errorf("after %v: %w", patience, err)
		case <-time.After(every):
		}
	}
}
