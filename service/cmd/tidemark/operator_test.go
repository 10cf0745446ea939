package main

import (
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/operator"
)

var damageFlag = flag.String("damage", "", "let the operator try only the damages whose names match this `regexp`, and print all that it sees")

// foundFaults are in each sample, since each of these damages has shown a fault.
var foundFaults = regexp.MustCompile(strings.Join([]string{
	`killed/journal/remove`,
	`killed/logs/3/oldest`,
	`killed/logs/3/3/wal/0+2.seg/remove`,
	`killed/meta/0+2.seg/blot`,
	`stopped/meta/0+2.seg/cut`,
	`stopped/logs/1/0/wal/0+1.seg/cut`,
	`stopped/logs/oldest`,
	`member/server.json/(remove|flip-late)`,
}, "|"))

// asOperator is set in the process that the sweep has to itself.
const asOperator = "RUN_AS_OPERATOR"

// Package operator describes this test.
func TestAnOperatorWhoObeysLosesNothingSilently(t *testing.T) {
	if os.Getenv(asOperator) == "" {
		t.Parallel()
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$", "-scale="+scale.Of(t).String(), "-damage="+*damageFlag)
		cmd.Env = append(os.Environ(), asOperator+"=1")
		cmd.Stdout = t.Output()
		cmd.Stderr = cmd.Stdout
		require.NoError(t, cmd.Run())
		return
	}

	walctl := filepath.Join(t.TempDir(), "walctl.exe")
	out, err := exec.Command("go", "build", "-C", "../../../cmd/walctl", "-tags=nos3", "-o", walctl).CombinedOutput()
	require.NoError(t, err, "%s", out)
	programs := operator.Programs{Walctl: walctl, Tidemark: func(ctx context.Context, args []string, stdout, stderr io.Writer) int {
		t := &tool{ctx: ctx, program: "tidemark", stdin: strings.NewReader(""), stdout: stdout, stderr: stderr, parserOptions: onlyCommand(args[0])}
		return t.run(args)
	}}

	if *damageFlag != "" {
		totals := operator.Sweep(t, programs, operator.Options{Named: regexp.MustCompile(*damageFlag), Transcripts: true})
		require.NotZero(t, totals.Damages, "no damage has such a name")
		return
	}
	totals := operator.Sweep(t, programs, operator.Options{Named: foundFaults, OneIn: scale.Pick(t, 250, 10, 1, 1), All: scale.Of(t) == scale.Long})
	require.GreaterOrEqual(t, totals.Damages, scale.Pick(t, 8, 30, 300, 300))
	require.GreaterOrEqual(t, totals.Remedies, totals.Damages/2)
}
