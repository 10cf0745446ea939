// The command testreport tells .ci/run which tests have run, and why the others have skipped:
//
//	go test -json ./... | testreport FILE
//
// It prints a line for each package, and the output of the tests that fail. It appends a line to FILE
// for each test, and for each subtest that skips. The line has four fields, with tabs between them:
// pass, fail or skip; the package; the test; and the reason for a skip.
//
// The exit code says nothing about the tests. Use that of go test.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(2)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: go test -json ./... | testreport FILE")
	}
	results, err := os.OpenFile(args[0], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	err = report(os.Stdin, os.Stdout, results)
	return errors.Join(err, results.Close())
}

// event is a line of go test -json. Test is empty if it is about the whole package.
type event struct{ Action, Package, Test, Output string }

// outputs has the lines that the unfinished tests of a package have printed, by test.
type outputs map[string][]string

func report(events io.Reader, console, results io.Writer) error {
	packages := map[string]outputs{}
	decoder := json.NewDecoder(events)
	for decoder.More() {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return fmt.Errorf("read the output of go test -json: %w", err)
		}
		if packages[e.Package] == nil {
			packages[e.Package] = outputs{}
		}
		printed := packages[e.Package]

		switch e.Action {
		case "build-output":
			fmt.Fprint(console, e.Output)
		case "output":
			if !strings.HasPrefix(e.Output, "=== ") {
				printed[e.Test] = append(printed[e.Test], e.Output)
			}
		case "pass", "fail", "skip":
			fmt.Fprint(console, printed.shown(e))
			if _, err := io.WriteString(results, printed.result(e)); err != nil {
				return err
			}
			delete(printed, e.Test)
		}
	}
	return nil
}

// shown returns the text for the console when a test or a package ends.
func (o outputs) shown(end event) string {
	own := o[end.Test]
	switch {
	case end.Action == "fail" && end.Test != "":
		return strings.Join(own, "")
	case end.Action == "fail":
		// A timeout or an exit leaves tests unfinished. Their output has the cause.
		var text strings.Builder
		for _, test := range slices.Backward(slices.Sorted(maps.Keys(o))) {
			text.WriteString(strings.Join(o[test], ""))
		}
		return text.String()
	case end.Action == "pass" && end.Test == "" && len(own) > 0:
		return own[len(own)-1]
	}
	return ""
}

// logged matches the first line of a message from t.Log or t.Skip.
var logged = regexp.MustCompile(`^ +\S+\.go:\d+: (.*)`)

// result returns the line for the file of results, or "" if the event has none.
func (o outputs) result(end event) string {
	subtest := strings.Contains(end.Test, "/")
	if end.Test == "" || subtest && end.Action != "skip" {
		return ""
	}
	reason := ""
	if end.Action == "skip" {
		for _, line := range o[end.Test] {
			if m := logged.FindStringSubmatch(line); m != nil {
				reason = strings.ReplaceAll(m[1], "\t", " ")
			}
		}
	}
	return strings.Join([]string{end.Action, end.Package, end.Test, reason}, "\t") + "\n"
}
