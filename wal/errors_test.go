package wal_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

func TestErrorsHaveTheTextsOfTheDocuments(t *testing.T) {
	document, err := os.ReadFile("../docs/library/operating.md")
	require.NoError(t, err)
	errs := map[string]string{
		"ErrCorrupt":    (&wal.CorruptError{Path: "log/1.seg"}).Error() + (&wal.CorruptError{Path: "log/FRONT"}).Error(),
		"ErrUnreadable": (&wal.UnreadableError{Path: "log/1.seg"}).Error(),
		"ErrVersion":    (&segment.VersionError{Path: "log/FRONT"}).Error(),
	}
	for name, err := range map[string]error{
		"ErrUnknownOutcome": wal.ErrUnknownOutcome, "ErrFailed": wal.ErrFailed, "ErrNoSpace": wal.ErrNoSpace, "ErrNotReady": wal.ErrNotReady,
		"ErrLocked": wal.ErrLocked, "ErrTooLarge": wal.ErrTooLarge, "ErrTruncated": wal.ErrTruncated, "ErrConflict": wal.ErrConflict,
		"ErrKey": wal.ErrKey, "ErrCodec": wal.ErrCodec, "ErrNeedsJournal": wal.ErrNeedsJournal, "ErrRestored": wal.ErrRestored,
		"ErrOwned": wal.ErrOwned,
	} {
		errs[name] = err.Error()
	}
	rows := regexp.MustCompile("(?m)^\\| (`.*`) \\| `(Err.*?)` \\|").FindAllStringSubmatch(string(document), -1)
	require.Len(t, rows, len(errs))
	for _, row := range rows {
		for _, text := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(row[1], -1) {
			require.Contains(t, errs[row[2]], text[1], row[2])
		}
	}
}
