package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests of service/deploy use real mounts.
func TestOnlyAReplacedSourceIsReported(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	table, file, link := dir+"/table", dir+"/my tokens", dir+"/link"
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Symlink(file, link))
	mount := func(source, point string) {
		text := fmt.Sprintf("2 1 8:0 %s %s ro - ext4 /dev/sda rw\n1 0 0:9 / / rw - overlay overlay rw\n", source, strings.ReplaceAll(point, " ", `\040`))
		require.NoError(t, os.WriteFile(table, []byte(text), 0o600))
	}
	for name, c := range map[string]struct {
		point, before, after string
		reported             bool
	}{
		"written in place":         {file, "/t", "/t", false},
		"replaced":                 {file, "/t", "/t//deleted", true},
		"kept as a backup":         {file, "/t", "/t~", true},
		"the whole directory":      {dir, "/d", "/d.old", true},
		"deleted before the start": {file, "/t//deleted", "/t//deleted", false},
		"a similar name":           {dir + "/my", "/t", "/t//deleted", false},
	} {
		mount(c.before, c.point)
		w := watch(table, link)
		require.NoError(t, w.Err(), name)
		mount(c.after, c.point)
		require.Equal(t, c.reported, w.Err() != nil, name)
	}

	mount("/t", file)
	w := watch(table, file)
	require.NoError(t, os.Rename(table, file))
	mount("/new", file)
	require.NoError(t, w.Err(), "another file is mounted there")
	require.NoError(t, watch(dir+"/no table", file).Err())
}
