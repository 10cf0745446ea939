package compat

import (
	"fmt"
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
)

// commands reads the help of all programs: commands, flags, environment variables and exit codes.
func commands(t *testing.T, part tree) offer {
	o := offer{}
	for name, program := range part.programs(t) {
		before := len(o)
		top := help(t, program)
		o.addHelp(name, name, top)
		for _, m := range commandLine.FindAllStringSubmatch(top, -1) {
			command := strings.TrimSpace(m[1])
			o[name+" "+command] = ""
			o.addHelp(name, name+" "+command, help(t, program, strings.Fields(command)...))
		}
		require.Greater(t, len(o), before, "the guard finds nothing in the help of %s in %s", name, part.name)
	}
	return o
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
	for _, name := range variable.FindAllString(text, -1) {
		o[command+" $"+name] = ""
	}
	for _, m := range exitLine.FindAllStringSubmatch(text, -1) {
		o[program+" exit code "+m[1]] = ""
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

// trial runs a program in one directory, and notes its exit codes. The help only lists the codes.
// A trial shows that a code keeps its meaning.
type trial struct {
	*testing.T
	program, dir string
	exits        offer
}

func newTrial(t *testing.T, part tree, name string, exits offer) trial {
	r := trial{t, part.program(t, name), t.TempDir(), exits}
	r.note(name + ": no arguments")
	r.note(name+": an unknown flag", "--no-such-flag")
	return r
}

func (r trial) note(subject string, args ...string) {
	_, _, exit := try(r.T, r.dir, r.program, args...)
	r.exits[subject] = fmt.Sprint("exit code ", exit)
}

// record is a value that damage can find in the files.
const record = "a record to damage"

// damage overwrites the first record in the files below dir.
func (r trial) damage(dir string) {
	data := tree{dir: filepath.Join(r.dir, dir)}
	for _, name := range data.files(r.T, "") {
		if text := read(r.T, data.path(name)); strings.Contains(text, record) {
			write(r.T, data.path(name), strings.Replace(text, record, strings.ToUpper(record), 1))
			return
		}
	}
	r.Fatalf("no file in %s has the record", data.dir)
}

func walctlExits(t *testing.T, core tree) offer {
	r := newTrial(t, core, "walctl", offer{})
	write(t, filepath.Join(r.dir, "lines"), record+"\n")
	r.note("walctl verify: no log", "verify", "log")
	r.note("walctl append", "append", "log", "lines")
	r.note("walctl verify: a sound log", "verify", "log")
	r.note("walctl verify: a log that ends too early", "verify", "-expect", "2", "log")

	require.NoError(t, os.CopyFS(filepath.Join(r.dir, "longer"), os.DirFS(filepath.Join(r.dir, "log"))))
	run(t, r.dir, r.program, "append", "longer", "lines")
	if strings.Contains(help(t, r.program), " diff ") {
		r.note("walctl diff: different logs", "diff", "log", "longer")
	}
	r.damage("longer")
	r.note("walctl verify: a damaged record", "verify", "longer")

	front := filepath.Join(r.dir, "log", "FRONT")
	write(t, front, "damage"+read(t, front)[len("damage"):])
	r.note("walctl verify: one damaged slot of FRONT", "verify", "log")
	return r.exits
}

func importerExits(t *testing.T, adapters tree) offer {
	exits := offer{}
	for name := range adapters.programs(t) {
		newTrial(t, adapters, name, exits).note(name+": no log", "old", "new")
	}
	return exits
}

func tidemarkExits(t *testing.T, service tree) offer {
	r := newTrial(t, service, "tidemark", offer{})
	s := startServer(t, service, "--data", filepath.Join(r.dir, "data"))
	r.note("tidemark append", s.client("append", record)...)
	r.note("tidemark append: after another writer", s.client("append", "--expect", "0", record)...)
	r.note("tidemark read: no log", s.client("read", "--log", "absent")...)
	r.note("tidemark read: without a server", "read", "--server", hangUp(t), "--retry-for", "0")
	r.exits["tidemark serve: after Ctrl-C"] = fmt.Sprint("exit code ", s.stop())

	r.note("tidemark verify: sound data", "verify", "data")
	r.damage("data")
	r.note("tidemark verify: a damaged record", "verify", "data")
	return r.exits
}
