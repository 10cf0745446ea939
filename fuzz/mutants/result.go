package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// result is the result of go test. The maps have the names of tests and subtests as keys.
type result struct {
	built  bool
	passed map[string]bool
	failed map[string]bool
	output map[string]string // without the output of subtests
	text   string            // the whole output
}

// event is a line of go test -json.
type event struct {
	Action, Test, Output, FailedBuild string
}

// parseEvents reads the output of go test -json.
func parseEvents(out *bytes.Buffer) (result, error) {
	res := result{built: true, passed: map[string]bool{}, failed: map[string]bool{}, output: map[string]string{}}
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 64<<20)
	var text strings.Builder
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return res, fmt.Errorf("%w: %q", err, lines.Text())
		}
		switch e.Action {
		case "output", "build-output":
			res.output[e.Test] += e.Output
			text.WriteString(e.Output)
		case "pass":
			res.passed[e.Test] = true
		case "fail":
			res.failed[e.Test] = true
		case "build-fail":
			res.built = false
		}
		if e.FailedBuild != "" {
			res.built = false
		}
	}
	res.text = text.String()
	return res, lines.Err()
}

// judge returns the reason why m is not killed, or "" if it is.
func (m *mutant) judge(res result) string {
	stopped := stop(res.text)
	var said strings.Builder // output of the test and its subtests
	for test, output := range res.output {
		if test == m.test || strings.HasPrefix(test, m.test+"/") {
			said.WriteString(output)
		}
	}
	switch {
	case !res.built:
		return "the mutant does not build"
	case m.guard != "" && strings.Contains(stopped, m.guard):
		return ""
	case m.guard != "" && stopped == "":
		return "no guard ended the test: no panic or timeout"
	case stopped != "":
		return "the test did not end by itself: " + stopped
	case len(res.failed) == 0:
		return "it survives: no test fails, so one is missing"
	case !res.failed[m.test]:
		return "another test fails, but not the one in the patch"
	case !strings.Contains(said.String(), m.says):
		return "the test fails, but does not say " + m.says
	}
	return ""
}

// stop returns the first line of a panic or of a timeout of go test, or "" if there is none.
func stop(text string) string {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			return line
		}
	}
	return ""
}
