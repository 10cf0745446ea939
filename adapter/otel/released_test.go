package otel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/sample"
)

// The sample is a copy of an open store. It has each kind of record, and a snapshot with several runs.
func TestStoredSampleOpensWhole(t *testing.T) {
	want := map[string]string{"007": "", "state": "58"}
	for n := 0; n < 60; n += 2 {
		if n%10 != 0 {
			want[fmt.Sprint(n)] = strings.Repeat(fmt.Sprint(n, ";"), 200)
		}
	}
	want["4"] = "again"
	dir := sample.Unpack(t, "format1-killed", "6e414f89277e39fed126d25b7e10211ca81c31623dcebd2e4176a7ab55d29bca")
	require.Equal(t, want, content(t, newExtension(t, Config{Directory: dir})))
}
