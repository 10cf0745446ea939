package daemon

import (
	"context"
	"fmt"
	"os/exec"
)

// Tidemark is the main package of the server.
const Tidemark = "github.com/tidemark/tidemark/service/cmd/tidemark"

// Build compiles main packages with the module of the directory dir. It puts the programs into the
// directory bin, which is absolute or relative to dir.
func Build(ctx context.Context, dir, bin string, packages ...string) error {
	args := append([]string{"build", "-C", dir, "-buildvcs=false", "-ldflags=-w", "-o", bin + "/"}, packages...)
	if output, err := exec.CommandContext(ctx, "go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("go build, which must run in the directory service: %w\n%s", err, output)
	}
	return nil
}
