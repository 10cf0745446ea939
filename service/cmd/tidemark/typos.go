package main

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/internal/human"
)

// This file catches input that would be misread without a word.

// checkPaths refuses a URL or a path on another host where the command wants a local one. It warns of a doubtful path.
func (t *tool) checkPaths(command *kong.Node) error {
	values := slices.Clone(command.Positional)
	for _, f := range command.Flags {
		values = append(values, f.Value)
	}
	for _, v := range values {
		if kind := v.Tag.Get("predictor"); kind != "dir" && kind != "file" {
			continue
		}
		if err := human.Local(v.Target.String()); err != nil && !v.Tag.Has("store") {
			return fmt.Errorf("%s: %w", v.ShortSummary(), err)
		}
		if warning := human.PlaceWarning(v.Target.String()); warning != "" {
			t.warn(v.ShortSummary() + ": " + warning)
		}
	}
	return nil
}

// otherVariable matches the variables that no flag has, and that are no mistake. Kubernetes sets some for
// each service whose name begins with tidemark. Scripts use others to name the program.
var otherVariable = regexp.MustCompile(`^(TIDEMARK_(TOKEN|BIN|BINARY|IMAGE|VERSION)|` + childVariable + `|TIDEMARK_(TEST|FAULTS)_\w+)=|^\w+_(SERVICE_(HOST|PORT)|PORT_\d+_|PORT=tcp://)`)

// warnOfVariables names the variables that have no effect. A script may have variables of its own, and
// read the output of a client. So only the commands with the server's flags name them all.
func (t *tool) warnOfVariables(command *kong.Node) {
	server := command.Path() == "serve" || command.Path() == "config check"
	for _, name := range unknownVariables(os.Environ()) {
		if server || misspelt(name) {
			t.warn(fmt.Sprintf("the variable %s has no effect: check its spelling", name))
		}
	}
}

// unknownVariables returns the names with the prefix TIDEMARK_ that no command reads.
func unknownVariables(environ []string) (names []string) {
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "TIDEMARK_") && !otherVariable.MatchString(entry) && !slices.Contains(variablesOf(reflect.TypeFor[commands]()), name) {
			names = append(names, name)
		}
	}
	return names
}

// misspelt reports whether a name is close to the variable of a flag.
func misspelt(name string) bool {
	return slices.ContainsFunc(variablesOf(reflect.TypeFor[commands]()), func(known string) bool { return withinEdits(name, known, 2) })
}

// variablesOf returns the variables of the flags in a part of the grammar.
func variablesOf(grammar reflect.Type) (names []string) {
	for field := range grammar.Fields() {
		if name := field.Tag.Get("env"); name != "" {
			names = append(names, name)
		} else if field.Type.Kind() == reflect.Struct {
			names = append(names, variablesOf(field.Type)...)
		}
	}
	return names
}

// withinEdits reports whether adding, dropping or changing at most n bytes turns a into b.
func withinEdits(a, b string, n int) bool {
	switch {
	case a == "" || b == "":
		return len(a)+len(b) <= n
	case a[0] == b[0]:
		return withinEdits(a[1:], b[1:], n)
	}
	return n > 0 && (withinEdits(a[1:], b, n-1) || withinEdits(a, b[1:], n-1) || withinEdits(a[1:], b[1:], n-1))
}
