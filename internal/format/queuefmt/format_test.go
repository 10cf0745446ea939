package queuefmt

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

var worked = Ledger{Serial: 9, Time: time.UnixMilli(5), Front: 7, Dropped: 2, Consumers: []Consumer{
	{Name: "a", Next: 12, Dropped: 2, Damaged: 1, Pending: []Pending{{ID: 7, Attempts: 1}, {ID: 10, Attempts: 3, Delay: time.Second}}},
	{Name: "b", Next: 8},
}}

const workedBytes = "\xffTMQUEUE\x01\x09\x05\x07\x02\x02" + "\x01a\x05\x02\x01\x02\x00\x05\x03\xe8\x07" + "\x01b\x01\x00\x00\x00"

func TestALedgerHasTheDocumentedBytes(t *testing.T) {
	require.Equal(t, workedBytes, string(worked.Encode()))
	got, err := ParseLedger([]byte(workedBytes))
	require.NoError(t, err)
	require.Equal(t, worked, got)
	for end := range len(workedBytes) {
		_, err := ParseLedger([]byte(workedBytes[:end]))
		require.ErrorIs(t, err, segment.ErrCorrupt)
	}
	_, err = ParseLedger([]byte(magic + "\x03"))
	require.ErrorIs(t, err, segment.ErrVersion)
}

func TestTheLargestLedgerKeepsAllIDs(t *testing.T) {
	l := Ledger{Time: time.Now(), Front: 1 << 63, Dropped: math.MaxUint64}
	for i := range MaxConsumers {
		c := Consumer{Name: fmt.Sprintf("%064d", i), Next: math.MaxUint64, Dropped: math.MaxUint64, Damaged: math.MaxUint64}
		for n := range segment.LSN(MaxPending/MaxConsumers + 2) {
			c.Pending = append(c.Pending, Pending{ID: l.Front + (n+1)<<33, Attempts: MaxAttempts, Delay: MaxDelay})
		}
		l.Consumers = append(l.Consumers, c)
	}
	for n := range segment.LSN(MaxSkips) {
		l.Skips = append(l.Skips, Skip{LSN: l.Front + n, ID: l.Front + (n+1)<<40})
	}
	got, err := ParseLedger(l.Encode())
	require.NoError(t, err)
	require.Equal(t, l.Consumers[0].Pending[0], got.Consumers[0].Pending[0])
	require.Equal(t, l.encode(0), got.encode(0))
}

func TestTheNewestValidSlotCounts(t *testing.T) {
	withSerial := func(n uint64) []byte { return (&Ledger{Serial: n, Front: 1}).Encode() }
	meta := withSerial(1)
	file := make([]byte, FileSize)
	copy(file, EncodeSlot(meta, withSerial(4)))
	copy(file[SlotSize:], EncodeSlot(meta, withSerial(3)))
	want := func(meta, file []byte, serial, slot int) {
		t.Helper()
		l, got, err := Newest(meta, file)
		require.NoError(t, err)
		require.Equal(t, []int{serial, slot}, []int{int(l.Serial), got})
	}
	want(meta, file, 4, 0)
	want(meta, file[:20], 1, NoSlot)
	want(withSerial(2), file, 2, NoSlot)
	file[20]++
	want(meta, file, 3, 1)
}

func FuzzParseLedger(f *testing.F) {
	f.Add([]byte(workedBytes))
	f.Add((&Ledger{Front: 1, Skips: Skips{{LSN: 2, ID: 9}}}).Encode())
	f.Fuzz(func(t *testing.T, meta []byte) {
		require.Nil(t, ledgerIn(nil, meta))
		l, err := ParseLedger(meta)
		if err != nil {
			require.True(t, errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrVersion), err)
			return
		}
		again, err := ParseLedger(l.Encode())
		require.NoError(t, err)
		require.Equal(t, l, again)
	})
}
