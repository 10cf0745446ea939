package operator

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A rig runs walctl and an owner's program, each on a fresh copy of the files. It runs neither twice on equal files.
type rig struct {
	t     *testing.T
	owner owner
	dir   string

	lacksKeys bool // the operator passes no keys until walctl asks for them

	outputs map[string]output
	states  map[string]state
	shifts  map[string]shift // by workload, without a bad sector
}

// An output is that of one run of walctl.
type output struct {
	args         []string
	text, errors string
	exit         int  // -1: it has not ended by itself
	files        tree // afterwards
	report
	garbled error // why text is no report
}

func (o output) String() string {
	return fmt.Sprintf("$ walctl %s\n%s%s[exit code %d]\n", strings.Join(o.args, " "), o.text, o.errors, o.exit)
}

func newRig(t *testing.T, o owner) *rig {
	return &rig{t: t, owner: o, dir: scratch(t), outputs: map[string]output{}, states: map[string]state{}, shifts: map[string]shift{}}
}

// typed returns a command that the operator runs unasked. A printed one gets no keys that it does not name.
func (r *rig) typed(command string, args ...string) []string {
	if r.owner.encrypted && !r.lacksKeys {
		return append([]string{command, "-keys", keyFile}, args...)
	}
	return append([]string{command}, args...)
}

func (r *rig) walctl(files tree, args ...string) output {
	id := fmt.Sprint(files.hash(), args)
	if out, ok := r.outputs[id]; ok {
		return out
	}
	r.outputs[id] = r.stopped("", files, args)
	return r.outputs[id]
}

// stopped runs walctl with that value for OPERATOR_STOP: see testdata/stop.go.
func (r *rig) stopped(stop string, files tree, args []string) output {
	ctx, cancel := context.WithTimeout(r.t.Context(), hang)
	defer cancel()
	cmd := exec.CommandContext(ctx, walctlPath, slices.Insert(slices.Clone(args), 1, "-json")...)
	cmd.Dir = r.dir
	cmd.Env = append(cmd.Environ(), "OPERATOR_STOP="+stop)
	var text, errs strings.Builder
	cmd.Stdout = &text
	cmd.Stderr = &errs
	var err error
	after := files.onDisk(r.t, r.dir, func() { err = cmd.Run() })
	require.NotNil(r.t, cmd.ProcessState, err)
	out := output{args: args, text: text.String(), errors: errs.String(), exit: cmd.ProcessState.ExitCode(), files: after}
	out.report, out.garbled = parseReport(out.text)
	return out
}

func (r *rig) open(files tree, s start) state {
	files = files.data()
	id := fmt.Sprint(files.hash(), s.consents, s.renumbered)
	if _, ok := r.states[id]; !ok {
		s.dir = filepath.Join(r.dir, dataDir)
		var found state
		after := files.onDisk(r.t, r.dir, func() { found = r.owner.read(s) })
		if len(files.badSectors()) > 0 {
			found.files = after
		}
		r.states[id] = found
	}
	return r.states[id]
}
