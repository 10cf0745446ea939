package otel

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/extension/xextension/storage"

	"github.com/tidemark/tidemark/wal"
)

func readConfig(t *testing.T, yaml string) (*Config, error) {
	retrieved, err := confmap.NewRetrievedFromYAML([]byte(yaml))
	require.NoError(t, err)
	conf, err := retrieved.AsConf()
	require.NoError(t, err)
	c := defaultConfig().(*Config)
	return c, conf.Unmarshal(c)
}

func TestMistypedSizeIsRefused(t *testing.T) {
	for text, want := range map[string]ByteSize{
		"0": 0, "0.0": 0, "0GB": 0, "7": 7, `"7"`: 7, "7B": 7, "1e9": 1e9, "4096.0": 4096, `"4096.0"`: 4096, "1_000": 1000,
		"10GiB": 10 << 30, "1.5 Gi": 3 << 29, "500mb": 500e6, "1.500GB": 1.5e9, "5.GB": 5e9,
		"2PiB": 2 << 50,
	} {
		c, err := readConfig(t, "max_size: "+text)
		require.NoError(t, err, text)
		require.Equal(t, want, c.MaxSize, text)
	}
	for _, text := range []string{
		"", `""`, "GiB", "-1GiB", "1,5GB", "0,5GB", "1,500GB", "1,000,000", "0,5", "0.5", `"0.1"`, "0.0001k", "500.000", `"500.000"`, "1.000.000",
		"1500.5", "0 5GB", "0O0MB", "0 gigs", "1iB", "9999999TiB", "1e30", ".inf", ".nan", "true",
	} {
		_, err := readConfig(t, "max_size: "+text)
		require.ErrorContains(t, err, "max_size", text)
	}
}

func TestEncryptionWithoutAKeyFileIsRefused(t *testing.T) {
	for _, block := range []string{`{key_file: ""}`, "{key_file: }", "{accept_plain: false}", "{}"} {
		_, err := readConfig(t, "encryption: "+block)
		require.ErrorContains(t, err, "encryption has no key_file", block)
	}
	for _, yaml := range []string{"encryption: {key_file: keys}", "encryption: null", "compression: s2"} {
		_, err := readConfig(t, yaml)
		require.NoError(t, err, yaml)
	}
	printed := confmap.New()
	require.NoError(t, printed.Marshal(defaultConfig()))
	require.NoError(t, printed.Unmarshal(defaultConfig()))
}

func TestEachChangeThatHasReturnedSurvivesAKill(t *testing.T) {
	for _, kind := range []component.Kind{component.KindReceiver, component.KindExporter} {
		synctest.Test(t, func(t *testing.T) {
			open := func(dir string) storage.Client {
				c, err := newExtension(t, Config{Directory: dir}).GetClient(ctx, kind, component.MustNewID("some"), "")
				require.NoError(t, err)
				return c
			}
			dir := t.TempDir()
			afterKill := func() string {
				left := t.TempDir()
				require.NoError(t, os.CopyFS(left, os.DirFS(dir)))
				value, err := open(left).Get(ctx, "offset")
				require.NoError(t, err)
				return string(value)
			}
			c := open(dir)
			require.NoError(t, c.Set(ctx, "offset", []byte("7")))
			require.Equal(t, "7", afterKill())
			require.NoError(t, c.Delete(ctx, "offset"))
			require.Empty(t, afterKill())
			require.NoError(t, c.Batch(ctx, storage.DeleteOperation("other"), storage.SetOperation("offset", []byte("8"))))
			require.Equal(t, "8", afterKill())
		})
	}
}

func TestTimeoutWaitsForAnotherCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{Directory: t.TempDir(), Timeout: 2 * time.Second}
		old := clientOf(t, newExtension(t, config))
		time.AfterFunc(3*time.Second, func() { _ = old.Close(ctx) })
		_, err := tryClient(newExtension(t, config))
		require.ErrorIs(t, err, wal.ErrLocked)
		clientOf(t, newExtension(t, config))
	})
}
