package main

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/agnivade/levenshtein"
	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/internal/localpath"
	"github.com/tidemark/tidemark/service/internal/auth"
)

// This file catches input that would be misread without a word.

// checkPaths applies localpath.Check to each path of a command.
func checkPaths(command *kong.Node) error {
	values := slices.Clone(command.Positional)
	for _, f := range command.Flags {
		values = append(values, f.Value)
	}
	for _, v := range values {
		if kind := v.Tag.Get("predictor"); kind != "dir" && kind != "file" {
			continue
		}
		if err := localpath.Check(v.Target.String()); err != nil && !v.Tag.Has("store") {
			return fmt.Errorf("%s: %w", v.ShortSummary(), err)
		}
	}
	return nil
}

// repeatedFlags returns an error for each flag with a file that stands twice. The last one would win.
func repeatedFlags(line *kong.Context) (errs []error) {
	mentions := make(map[*kong.Flag]int)
	for _, step := range line.Path {
		if flag := step.Flag; flag != nil && flag.Tag.Get("predictor") == "file" {
			mentions[flag]++
			if mentions[flag] == 2 {
				errs = append(errs, fmt.Errorf("the flag --%s is repeated: keep one", flag.Name))
			}
		}
	}
	return errs
}

// emptySettings returns an error for each flag whose value in force is empty, although something sets it. A shell
// and Compose make such a value from a variable that is not set. It would turn off the ACL, the tokens or the encryption.
// A flag with the tag mayBeEmpty guards nothing. It is refused only if it overrides a value of the file at path.
func emptySettings(line *kong.Context, path string, file map[string]string) (errs []error) {
	for _, flag := range line.Selected().Flags {
		if flag.Target.Kind() != reflect.String || flag.Tag.Has("mayBeEmpty") && file[flag.Name] == "" {
			continue
		}
		if err := checkNotEmpty(line, flag, path, file); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

func checkNotEmpty(line *kong.Context, flag *kong.Flag, path string, file map[string]string) error {
	value, isSet := os.LookupEnv(flag.Envs[0])
	source := "the variable " + flag.Envs[0]
	if slices.ContainsFunc(line.Path, func(p *kong.Path) bool { return p.Flag == flag }) {
		value, isSet = fmt.Sprint(line.FlagValue(flag)), true
		source = "the flag --" + flag.Name
	} else if !isSet {
		value, isSet = file[flag.Name]
		source = fmt.Sprintf("the key %q in %s", flag.Name, path)
	}
	if isSet && strings.TrimSpace(value) == "" {
		return fmt.Errorf("%s is empty: give it a value, or remove it", source)
	}
	return nil
}

// otherVariable matches the variables that no flag has, and that are no mistake. Kubernetes sets some for
// each service whose name begins with tidemark. Scripts use others to name the program.
var otherVariable = regexp.MustCompile(`^(TIDEMARK_(TOKEN|BIN|BINARY|IMAGE|VERSION)|` + childVariable + `|TIDEMARK_(TEST|FAULTS)_\w+)=|^\w+_(SERVICE_(HOST|PORT)|PORT_\d+_|PORT=tcp://)`)

// warnOfVariables names the misspelt variables of a client. A script may have variables of its own, and
// read the output of a client. The commands with the server's flags refuse them all instead.
func (t *tool) warnOfVariables(command *kong.Node) {
	if command.Path() == "serve" || command.Path() == "config check" {
		return
	}
	for _, name := range unknownVariables(os.Environ()) {
		if misspelt(name) {
			t.warn(fmt.Sprintf("the variable %s has no effect: check its spelling", name))
		}
	}
}

// unknownVariableErrors refuses each unknown variable. It may be meant to guard the server, as TIDEMARK_ACL_FILE is.
func unknownVariableErrors() (errs []error) {
	for _, name := range unknownVariables(os.Environ()) {
		errs = append(errs, fmt.Errorf("the variable %s has no effect: correct its spelling, or unset it", name))
	}
	return errs
}

// misplacedTokens returns an error for each variable of clients that names a server's tokens file.
func misplacedTokens() (errs []error) {
	for _, name := range []string{"TIDEMARK_TOKEN", "TIDEMARK_TOKEN_FILE"} {
		path := os.Getenv(name)
		if _, err := auth.Load(auth.Config{TokensFile: path}); path != "" && err == nil {
			errs = append(errs, fmt.Errorf("the variable %s is for clients, but %s has the tokens of a server: use TIDEMARK_TOKENS", name, path))
		}
	}
	return errs
}

// unknownVariables returns the names that no command reads, and that have the prefix TIDEMARK_ or are misspelt.
func unknownVariables(environ []string) (names []string) {
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if runtime.GOOS == "windows" { // it ignores the case
			name = strings.ToUpper(name)
		}
		if otherVariable.MatchString(entry) || slices.Contains(knownVariables(), name) {
			continue
		}
		if strings.HasPrefix(name, variablePrefix) || misspelt(name) {
			names = append(names, name)
		}
	}
	return names
}

var knownVariables = sync.OnceValue(func() []string { return variablesOf(reflect.TypeFor[commands]()) })

const (
	variablePrefix = "TIDEMARK_"
	mostTypos      = 2 // characters that are added, dropped or changed
)

// misspelt reports whether a name is close to the variable of a flag, which has the prefix.
func misspelt(name string) bool {
	name = strings.ToUpper(name)
	// Each command checks the whole environment, so one comparison rules most names out. A typo that shifts the head counts twice.
	head := name[:min(len(name), len(variablePrefix))]
	if levenshtein.ComputeDistance(head, variablePrefix) > 2*mostTypos {
		return false
	}
	return slices.ContainsFunc(knownVariables(), func(known string) bool { return levenshtein.ComputeDistance(name, known) <= mostTypos })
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
