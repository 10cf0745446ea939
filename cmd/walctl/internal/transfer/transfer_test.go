package transfer

import (
	"bytes"
	"cmp"
	"io"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logtest"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/segment"
)

func logOn(disk logtest.Disk) content.Log {
	return content.Log{Dir: logdir.Dir{FS: disk, Path: logtest.Dir}}
}

func export(t *testing.T, disk logtest.Disk) ([]byte, error) {
	var out bytes.Buffer
	_, err := Export(t.Context(), logOn(disk), stream.NewWriter(&out, false), progress.Display{})
	return out.Bytes(), err
}

// importNew makes the log "new" of in.
func importNew(t *testing.T, disk logtest.Disk, in []byte, o ImportOptions) (Imported, error) {
	o.To = cmp.Or(o.To, NoEnd)
	o.SegmentSize = 8 << 10
	o.Open = func(string) (io.ReadCloser, int64, error) { return io.NopCloser(bytes.NewReader(in)), 0, nil }
	return Import(t.Context(), "in", stage.Target{Dir: logdir.Dir{FS: disk, Path: "new"}, Command: []string{"import"}}, o)
}

func TestImportOfAnExportIsTheSameLog(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	saved, err := export(t, disk)
	require.NoError(t, err)
	got, err := importNew(t, disk, saved, ImportOptions{})
	require.NoError(t, err)
	require.Equal(t, Imported{Kind: kind.Plain, Dir: "new", First: 1, Last: 6}, got)
	require.Equal(t, "1 2 3 4 5 6", disk.Records("new"))
}

func TestExportRefusesADamagedLog(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	disk.Spoil(2)
	_, err := export(t, disk)
	require.ErrorIs(t, err, segment.ErrCorrupt)
}

func TestOptionsDecideWhatAGapCosts(t *testing.T) {
	for want, o := range map[string]ImportOptions{
		"1 2 3":     {KeepToGap: true},
		"1 2 3 5 6": {Renumber: true},
		"5 6":       {From: 5},
		"1 2":       {To: 2},
	} {
		disk := logtest.ThreeSegments(t)
		disk.Spoil(4)
		var out bytes.Buffer
		saved, err := Recover(t.Context(), logOn(disk), stream.NewWriter(&out, false), progress.Display{})
		require.NoError(t, err)
		require.Len(t, saved.Gaps, 1)
		_, err = importNew(t, disk, out.Bytes(), ImportOptions{})
		require.ErrorContains(t, err, "missing: record 4")
		_, err = importNew(t, disk, out.Bytes(), o)
		require.NoError(t, err)
		require.Equal(t, want, disk.Records("new"))
	}
}

func TestInputThatIsCutOffLeavesNoLog(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	saved, err := export(t, disk)
	require.NoError(t, err)
	before := disk.Hash()
	_, err = importNew(t, disk, saved[:len(saved)-1], ImportOptions{})
	require.ErrorIs(t, err, stream.ErrCutOff)
	require.Equal(t, before, disk.Hash())
}

func TestBackupWarnsOfWhatItLeavesOut(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	require.NoError(t, disk.Mkdir(filepath.Join(logtest.Dir, "notes")))
	got, err := Backup(t.Context(), logOn(disk), "copy", disk, progress.Display{})
	require.NoError(t, err)
	require.Len(t, got.Warnings, 1)
	require.Contains(t, got.Warnings[0], "notes is not part of the log")
	require.Equal(t, "1 2 3 4 5 6", disk.Records("copy"))
}
