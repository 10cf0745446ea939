package oracle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// TestDriverNoticesAnotherLog has a log with the records a and b, and a history with the record x.
func TestDriverNoticesAnotherLog(t *testing.T) {
	do := func(o Op) func(*Driver) error {
		return func(d *Driver) error {
			_, err := d.Do(o)
			return err
		}
	}
	for complaint, check := range map[string]func(*Driver) error{
		"got the LSNs 3 to 3":   do(Append.Of("c")),
		"succeeded, want":       do(TruncateFront.To(3)),
		"AppendAt at 9":         do(AppendAt.Of("c").At(9)),
		"readers see 1 to 2":    (*Driver).Observe,
		"is not what it may be": (*Driver).CheckVisible,
		"read 1 of":             func(d *Driver) error { return d.CheckRead(1) },
		"want a refusal":        func(d *Driver) error { return CheckRefuses(d.log, wal.ErrClosed) },
	} {
		opts := wal.Options{FS: wal.NewMemFS(), SegmentSize: wal.MinSegmentSize}
		l, err := wal.Open(Dir, &opts)
		require.NoError(t, err)
		_, err = AppendBatch.Of("a", "b").Call(l)
		require.NoError(t, err)
		d := NewDriver(l, opts, NewHistory(View{First: 1}.Append("x")), NoExcuse)
		require.ErrorContains(t, check(d), complaint)
		require.NoError(t, l.Close())
	}
}

func TestNoTroubleExcusesAnUnknownOutcomeWithoutAWrite(t *testing.T) {
	excuseAll := func(Op, error) error { return nil }
	d := NewDriver(nil, wal.Options{}, NewHistory(View{First: 5}.Append("a")), excuseAll)
	for _, lsn := range []wal.LSN{4, 6} {
		_, err := d.JudgeWaitDurable(lsn, wal.ErrUnknownOutcome)
		require.ErrorContains(t, err, "has no write", "LSN %d", lsn)
	}
}
