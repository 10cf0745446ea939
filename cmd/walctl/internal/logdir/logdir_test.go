package logdir

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logtest"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

func examined(t *testing.T, disk logtest.Disk) *Survey {
	s, err := Dir{disk, logtest.Dir}.Examine()
	require.NoError(t, err)
	return s
}

// read returns the LSNs of the records, and the ranges between them.
func read(t *testing.T, s *Survey, o ReadOptions) string {
	var list []string
	for p, err := range s.Pieces(t.Context(), o) {
		require.NoError(t, err)
		kind := map[Kind]string{Lost: "lost", Truncated: "truncated"}[p.Kind]
		switch {
		case p.Kind == Record:
			list = append(list, fmt.Sprint(p.LSN))
		case p.Last == recovery.Unknown:
			list = append(list, fmt.Sprintf("%s:%d-", kind, p.LSN))
		default:
			list = append(list, fmt.Sprintf("%s:%d-%d", kind, p.LSN, p.Last))
		}
	}
	return strings.Join(list, " ")
}

func states(t *testing.T, s *Survey) (list []string) {
	for _, h := range s.Segments {
		status, err := s.Status(h)
		require.NoError(t, err)
		list = append(list, fmt.Sprint(status.State, " ", status.First, "-", status.Last))
	}
	return list
}

func TestReaderNamesWhatIsLostAndGoesOn(t *testing.T) {
	for want, harm := range map[string]func(logtest.Disk){
		"1 2 3 4 5 6":        func(logtest.Disk) {},
		"1 2 3 lost:4-4 5 6": func(d logtest.Disk) { d.Spoil(4) },
		"1 2 lost:3-4 5 6":   func(d logtest.Disk) { d.RemoveSegment(2) },
		"1 2 3 4 lost:5-":    func(d logtest.Disk) { d.RemoveSegment(3) },
	} {
		disk := logtest.ThreeSegments(t)
		harm(disk)
		require.Equal(t, want, read(t, examined(t, disk), ReadOptions{}))
		require.Equal(t, want, read(t, examined(t, disk), ReadOptions{Rescue: true}))
	}
}

func TestFileThatGoesAfterTheSurveyIsNoDamage(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	s := examined(t, disk)
	disk.RemoveSegment(1)
	require.Equal(t, "truncated:1-2 3 4 5 6", read(t, s, ReadOptions{Rescue: true}))
}

func TestReaderBeginsWithTheLastRecords(t *testing.T) {
	s := examined(t, logtest.ThreeSegments(t))
	for n, want := range map[uint64]string{3: "4 5 6", 100: "1 2 3 4 5 6"} {
		from, err := s.StartOfLast(n)
		require.NoError(t, err)
		require.Equal(t, want, read(t, s, ReadOptions{From: from}))
	}
}

func TestRenamedSegmentIsDamagedUntilItIsFound(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	require.NoError(t, disk.Rename(segment.Path(logtest.Dir, 2), segment.Path(logtest.Dir, 9)))
	s := examined(t, disk)
	require.Equal(t, []string{"sealed 1-2", "active 5-6", "damaged 0-0"}, states(t, s))
	require.Len(t, s.FindRenamed(), 1)
	require.Equal(t, []string{"sealed 1-2", "sealed 3-4", "active 5-6"}, states(t, s))
	require.Empty(t, s.Lacking)
}

func TestSingleFileHasItsOwnRecords(t *testing.T) {
	s, err := SurveyFile(logtest.ThreeSegments(t), segment.Path(logtest.Dir, 2))
	require.NoError(t, err)
	require.Equal(t, "3 4", read(t, s, ReadOptions{}))
}

func TestDirectoryWithoutALogIsAnError(t *testing.T) {
	_, err := Dir{logtest.ThreeSegments(t), "."}.Survey()
	require.ErrorContains(t, err, "no log in .")
}
