package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// checkout runs go test in the repository, with or without a patch. It changes no file there, and is
// safe for concurrent use.
type checkout struct {
	root    string // without symbolic links, since the go command compares the paths of an overlay as text
	goflags string // the user's, from the environment or from go env -w
}

func newCheckout(root string) (checkout, error) {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return checkout{}, err
	}
	goflags, err := output(root, "go", "env", "GOFLAGS")
	return checkout{root, strings.TrimSpace(goflags)}, err
}

// testRun is one call of go test.
type testRun struct {
	pkg      string
	pattern  string
	args     string
	limit    time.Duration
	failFast bool
	overlay  string // a file for go build -overlay, or empty
}

// overlay writes the patched files of m into dir. It returns a file for go build -overlay.
func (c checkout) overlay(m *mutant, dir string) (string, error) {
	replace := map[string]string{}
	for i, f := range m.files {
		original := filepath.Join(c.root, filepath.FromSlash(f.path))
		was, err := os.ReadFile(original)
		if err != nil {
			return "", err
		}
		now, err := f.apply(string(was))
		if err != nil {
			return "", err
		}
		patched := filepath.Join(dir, fmt.Sprintf("%d-%s", i, path.Base(f.path)))
		if err := os.WriteFile(patched, []byte(now), 0o644); err != nil {
			return "", err
		}
		replace[original] = patched
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, text, 0o644)
}

// test runs tests of a package. It returns an error if go test cannot run them, but not if a test
// fails.
func (c checkout) test(ctx context.Context, r testRun) (result, error) {
	argv := []string{"test", "-json", "-vet=off", "-count=1", "-timeout", r.limit.String(), "-run", r.pattern}
	// Most of a mutant's time goes into compiling the tests. These flags apply only to their package,
	// so the other packages still come from the cache of ordinary builds.
	argv = append(argv, "-gcflags=-dwarf=false -l")
	if r.failFast {
		argv = append(argv, "-failfast")
	}
	argv = append(argv, ".")
	argv = append(argv, strings.Fields(r.args)...)
	goflags := c.goflags
	if r.overlay != "" {
		goflags += ` "-overlay=` + r.overlay + `"`
	}

	cmd := exec.CommandContext(ctx, "go", argv...)
	cmd.Dir = filepath.Join(c.root, r.pkg) // it may be in a nested module
	// Some nested modules need their go.work, whatever the user has set.
	cmd.Env = append(cmd.Environ(), "GOWORK=auto", "GOFLAGS="+goflags, "TEST_SCALE=test", "TEST_NIGHT=true")
	cmd.WaitDelay = 5 * time.Second
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	err := cmd.Run()
	if ctx.Err() != nil {
		return result{}, ctx.Err()
	}

	res, parseErr := parseEvents(&out)
	res.text += errs.String()
	if parseErr != nil {
		return res, fmt.Errorf("go test: %w", parseErr)
	}
	if err != nil && len(res.failed) == 0 && res.built {
		return res, fmt.Errorf("go test: %w", err)
	}
	return res, nil
}

// output runs a program in dir, and returns its standard output.
func output(dir, program string, args ...string) (string, error) {
	var errs bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(errs.Bytes()))
	}
	return string(out), nil
}
