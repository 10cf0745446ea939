package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The lines of help texts. They match the layouts of package flag, of walctl and of kong.
var (
	commandLine = regexp.MustCompile(`(?m)^  (?:walctl )?([a-z][a-z-]*(?: [a-z][a-z-]*)*  |[a-z][a-z-]* )`)
	flagLine    = regexp.MustCompile(`(?m)^ {2,6}(?:(-\w), )?(--?)(\[no-\])?(\w[\w-]*)`)
	exitLine    = regexp.MustCompile(`(?m)^ {2,4}(\d+)  \S`)
	variable    = regexp.MustCompile(`TIDEMARK_\w+`)

	// A flag's line has its default after "=", unless that is a placeholder in capitals. Or its text names it.
	defaultValue = regexp.MustCompile(`^=("[^"]*"|\d\S*)|[Tt]he default(?: is|,) (\d[\w.:]*\w|\d|none|raft)|\(default (\S+)\)`)
)

// commands reads the help of all programs: commands, flags, their defaults, environment variables and exit codes.
func commands(t *testing.T, part tree) offer {
	o := offer{}
	for name, program := range part.programs(t) {
		before := len(o)
		top := help(t, program)
		o.addHelp(name, name, top)
		for _, command := range subcommands(top) {
			o[name+" "+command] = ""
			o.addHelp(name, name+" "+command, help(t, program, strings.Fields(command)...))
		}
		require.Greater(t, len(o), before, "the guard finds nothing in the help of %s in %s", name, part.name)
	}
	return o
}

// subcommands returns the commands that the help of a program lists.
func subcommands(help string) (names []string) {
	for _, m := range commandLine.FindAllStringSubmatch(help, -1) {
		names = append(names, strings.TrimSpace(m[1]))
	}
	return names
}

func help(t *testing.T, program string, command ...string) string {
	stdout, stderr, exit := try(t, scratch, program, append(command, "--help")...)
	require.Zero(t, exit, "%s %s --help: %s", program, command, stderr)
	return stdout + stderr
}

func (o offer) addHelp(program, command, text string) {
	for _, m := range flagLine.FindAllStringSubmatch(text, -1) {
		short, long := m[1], m[2]+m[4]
		o[command+" "+long] = ""
		if short != "" {
			o[command+" "+short] = long
		}
		if m[3] != "" {
			o[command+" --no-"+m[4]] = ""
		}
	}
	o.addDefaults(command, text)
	for _, name := range variable.FindAllString(text, -1) {
		o[command+" $"+name] = ""
	}
	for _, m := range exitLine.FindAllStringSubmatch(text, -1) {
		o[program+" exit code "+m[1]] = ""
	}
}

// addDefaults looks for a default in the text from each flag to the next flag or paragraph.
func (o offer) addDefaults(command, text string) {
	starts := flagLine.FindAllStringIndex(text, -1)
	for i, start := range starts {
		end := len(text)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		description, _, _ := strings.Cut(text[start[1]:end], "\n\n")
		if m := defaultValue.FindStringSubmatch(strings.Join(strings.Fields(description), " ")); m != nil {
			flag := flagLine.FindStringSubmatch(text[start[0]:start[1]])
			o[command+" "+flag[2]+flag[4]+": default"] = strings.Trim(m[1]+m[2]+m[3], `"`)
		}
	}
}

// configKeys returns the flags of serve that the error for an unknown key offers as keys.
func configKeys(t *testing.T, service tree) offer {
	program, file := service.program(t, "tidemark"), filepath.Join(t.TempDir(), "config.json")
	write(t, file, `{"no-such-key": true}`)
	_, refusal, _ := try(t, scratch, program, "config", "check", "--config", file)
	_, refusal, _ = strings.Cut(refusal, "no-such-key")
	flags, o := offer{}, offer{}
	flags.addHelp("tidemark", "serve", help(t, program, "serve"))
	for _, word := range regexp.MustCompile(`[\w-]+`).FindAllString(refusal, -1) {
		if _, ok := flags["serve --"+word]; ok {
			o["config key "+word] = ""
		}
	}
	return o
}

func TestServiceFindsTheDefaultsInTheHelp(t *testing.T) {
	t.Chdir(os.TempDir()) // as in runLane
	o := offer{}
	o.addDefaults("serve", help(t, work.part("service").program(t, "tidemark"), "serve"))
	require.Subset(t, o, offer{
		"serve --listen: default":          "127.0.0.1:8080",
		"serve --request-budget: default":  "256MiB",
		"serve --max-connections: default": "16384", // in the text
	})
	require.NotContains(t, o, "serve --config: default", "FILE is a placeholder")
}
