//go:build everything

package main

import (
	"fmt"
	"regexp"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// This links all that the guest must lack. So the test fails if it looks for a name that no longer exists.
func init() {
	fmt.Println(regexp.MustCompile, fmt.Sscanf, wal.NewMemFS, wal.NewCodec, (*wal.Log).Checkpoint, recovery.FindRepairs)
}
