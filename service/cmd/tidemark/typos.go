package main

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/internal/human"
)

// This file catches input that would be misread without a word.

// checkDirs refuses a URL or a path on another host where the command wants a local directory.
func checkDirs(command *kong.Node) error {
	values := slices.Clone(command.Positional)
	for _, f := range command.Flags {
		values = append(values, f.Value)
	}
	for _, v := range values {
		if v.Tag.Get("predictor") != "dir" || v.Tag.Has("store") {
			continue
		}
		if err := human.Local(v.Target.String()); err != nil {
			return fmt.Errorf("%s: %w", v.ShortSummary(), err)
		}
	}
	return nil
}

// otherVariable matches the variables that no flag has, and that are no mistake. Kubernetes sets some for
// each service whose name begins with tidemark. Scripts use others to name the program.
var otherVariable = regexp.MustCompile(`^(TIDEMARK_(TOKEN|BIN|BINARY|IMAGE|VERSION)|` + childVariable + `|TIDEMARK_(TEST|FAULTS)_\w+)=|^\w+_(SERVICE_(HOST|PORT)|PORT_\d+_|PORT=tcp://)`)

// unknownVariables returns the names with the prefix TIDEMARK_ that no command reads.
func unknownVariables(environ []string) (names []string) {
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "TIDEMARK_") && !otherVariable.MatchString(entry) && !readsVariable(reflect.TypeFor[commands](), name) {
			names = append(names, name)
		}
	}
	return names
}

// readsVariable reports whether a flag in a part of the grammar has that variable.
func readsVariable(grammar reflect.Type, name string) bool {
	for field := range grammar.Fields() {
		if field.Tag.Get("env") == name || field.Type.Kind() == reflect.Struct && readsVariable(field.Type, name) {
			return true
		}
	}
	return false
}
