package otel

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
)

// Each sample has a plain store, and one with zstd and a key. Both have each kind of record, and a snapshot with several runs.
func TestReleasedStoresOpenWhole(t *testing.T) {
	for name, checksum := range map[string]string{
		"227d60c6-closed": "86bcef0e57bfa46772b5385371e0743f73a9a3ae7fb772f51c9d657b36342e2c",
		"227d60c6-killed": "8627acb3ef24f97a3b37fdb42b1be819908cf5ff8ae4654af5fe051a3fd8feb7",
	} {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			keys := EncryptionConfig{KeyFile: filepath.Join(dir, "keys")}
			codec, err := wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(keys.KeyFile), Compressor: compress.Zstd()})
			require.NoError(t, err)
			_, err = wal.Open(filepath.Join(dir, "encrypted", "exporter_otlp_eu_1_traces-8d6c656f2eacbd1b"), &wal.Options{Codec: codec})
			require.ErrorIs(t, err, wal.ErrOwned, "only the key shows whose log this is")
			continueStore(t, Config{Directory: filepath.Join(dir, "plain")})
			continueStore(t, Config{Directory: filepath.Join(dir, "encrypted"), Encryption: keys})
		})
	}
}

func continueStore(t *testing.T, c Config) {
	want := map[string]string{"007": "", "state": "58"}
	for n := 0; n < 60; n += 2 {
		if n%10 != 0 {
			want[fmt.Sprint(n)] = strings.Repeat(fmt.Sprint(n, ";"), 200)
		}
	}
	want["4"] = "again"
	e := newExtension(t, c)
	require.Equal(t, want, content(t, e), c.Directory)

	fill(t, e, "60", "a new item", "state", "60")
	want["60"] = "a new item"
	want["state"] = "60"
	require.Equal(t, want, content(t, e), c.Directory)
}
