package otel

import (
	"bytes"
	"fmt"
	"math"

	"github.com/dustin/go-humanize"
)

// ByteSize is a number of bytes. As text it may have a unit, as in "10GiB", "10Gi" or "500 MB".
type ByteSize int64

// UnmarshalText implements [encoding.TextUnmarshaler]. It rounds down. It refuses a text with two meanings,
// such as "1,500GB" or "500.000".
func (s *ByteSize) UnmarshalText(text []byte) error {
	size, err := humanize.ParseBytes(string(text))
	// ParseBytes reads 1,5GB as 15 GB, and 0.5 as 0, which means no limit.
	isDoubtful := bytes.ContainsRune(text, ',') || size < 1000 && bytes.ContainsRune(text, '.')
	if err != nil || isDoubtful || size > math.MaxInt64 {
		return fmt.Errorf("the size is %q, want a whole number of bytes, or a size such as 10GiB or 1.5GB, without a comma", text)
	}
	*s = ByteSize(size)
	return nil
}
