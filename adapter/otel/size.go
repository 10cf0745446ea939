package otel

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// ByteSize is a number of bytes. As text it may have a unit, as in "10GiB", "10Gi" or "500 MB".
type ByteSize int64

var units = map[string]float64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (s *ByteSize) UnmarshalText(text []byte) error {
	lower := strings.TrimSuffix(strings.ToLower(string(text)), "b")
	unit := strings.TrimLeft(lower, "0123456789. ")
	n, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(lower, unit)), 64)
	size := n * units[unit]
	if err != nil || n > 0 && size < 1 || size >= math.MaxInt64 {
		return fmt.Errorf("the size is %q, want a number of bytes, or a size such as 10GiB or 500MB", text)
	}
	*s = ByteSize(size)
	return nil
}
