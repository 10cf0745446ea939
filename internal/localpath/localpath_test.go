package localpath

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyPathsOnThisMachinePass(t *testing.T) {
	for path, cause := range map[string]string{
		"gs://ann:secret@b": "a URL",
		"me@nas:/srv":       "HOST:PATH",
		"nas:backups/db":    "HOST:PATH",
		"nas:":              "HOST:PATH",
		"~/backup":          "expands ~",
	} {
		err := Check(path)
		require.ErrorContains(t, err, cause)
		require.NotContains(t, err.Error(), path)
	}
	for _, path := range []string{"-", "/srv/log", "./nas:/srv", "./~/backup", "db-2026-01-31T12:00:00+01:00", "logs/a:b"} {
		require.NoError(t, Check(path))
	}
}
