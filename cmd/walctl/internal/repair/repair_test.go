package repair

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logtest"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/segment"
)

// outcome is all that a run tells its caller.
type outcome struct {
	Result
	changes []Change
	left    []Left
	saved   string
	err     error
}

func (o outcome) isSound() bool {
	verdict, _ := o.Verdict()
	return verdict == verify.Sound
}

func run(t *testing.T, disk logtest.Disk, o Options) (got outcome) {
	o.OnChange = func(c Change) error {
		got.changes = append(got.changes, c)
		return nil
	}
	o.OnLeft = func(l Left) error {
		got.left = append(got.left, l)
		return nil
	}
	o.OnKept = func(k Kept) error {
		got.saved = k.Saved
		return nil
	}
	o.Search = 64
	keys, err := keyring.Open("")
	require.NoError(t, err)
	got.Result, got.err = Run(t.Context(), content.Log{Dir: logdir.Dir{FS: disk, Path: logtest.Dir}, Keys: keys}, o)
	return got
}

func TestFlippedBitIsRepairedAndTheOldByteSaved(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	disk.FlipBit(4)
	got := run(t, disk, Options{})
	require.True(t, got.isSound(), got)
	require.Equal(t, "1 2 3 4 5 6", disk.Records(logtest.Dir))
	var saved savedBytes
	require.NoError(t, json.Unmarshal(disk.Bytes(got.saved), &saved))
	require.Equal(t, savedBytes{segment.Name(2), got.changes[0].Offset, []byte("s")}, saved)
}

func TestDryRunNamesEachDamageOnceAndChangesNothing(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	disk.CopyTo("copy")
	disk.FlipBit(4)
	before := disk.Hash()
	for _, from := range []string{"", "copy"} {
		got := run(t, disk, Options{DryRun: true, From: from})
		require.Len(t, got.changes, 1)
		require.False(t, got.changes[0].Done || got.isSound())
		require.Equal(t, before, disk.Hash())
	}
}

func TestSegmentFromTheCopyLeadsToTheOneBeforeIt(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	disk.CopyTo("copy")
	disk.RemoveSegment(1)
	disk.RemoveSegment(2)
	require.True(t, run(t, disk, Options{From: "copy"}).isSound())
	require.Equal(t, "1 2 3 4 5 6", disk.Records(logtest.Dir))
}

func TestDamageThatTheCopyHasTooIsLeft(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	disk.Spoil(4)
	disk.CopyTo("copy")
	got := run(t, disk, Options{From: "copy"})
	require.Empty(t, got.changes)
	require.Len(t, got.left, 1)
	require.Contains(t, got.left[0].Why, "damaged at the same place")
}

func TestOnlyTheReportedRangeIsGivenUp(t *testing.T) {
	disk := logtest.ThreeSegments(t)
	disk.Spoil(4)
	end := verify.Consent{Step: verify.ReuseLSNs, Loss: "4-6"}
	require.True(t, slices.ContainsFunc(run(t, disk, Options{}).Choices, func(c verify.Choice) bool { return c.Consent == end }))
	require.ErrorContains(t, run(t, disk, Options{Consent: verify.Consent{Step: end.Step, Loss: "4-5"}}).err, "no record was given up")
	require.True(t, run(t, disk, Options{Consent: end}).isSound())
	require.Equal(t, "1 2 3", disk.Records(logtest.Dir))
}
