//go:build nos3

package archiving

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/wal/archive"
)

// openBucket refuses each URL. CI sets the tag nos3 for other systems and processors, since Amazon's SDK takes
// longer to compile than all other code of walctl.
func openBucket(context.Context, string) (archive.Store, error) {
	return nil, errors.New("this walctl was built with -tags nos3, and cannot reach S3")
}
