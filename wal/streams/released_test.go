package streams_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/sampledisk"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// releasedSets have every kind of op except for a lost one, and have dropped their first segments.
// The writer of the second one got SIGKILL, so no recap has its last ops.
var releasedSets = map[string]string{
	"8646b81-closed": "81b7f4badf6c9a37f523ebf1936512a2d252abb32422659d26f6ed670c6ec0bf",
	"8646b81-killed": "3794351d0eff2bb2544cb74877987756333f5e0339d458590cd0332de1b6a472",
}

// releasedStreams are in both sets. The records whose LSNs end in 1, 2 and 3 are a batch.
var releasedStreams = []struct {
	name, meta  string
	first, last wal.LSN
}{
	{"again", "", 11, 20}, // was deleted and created again
	{"busy", "meta of busy", 271, 300},
	{"empty", "", 1 << 63, 1<<63 - 1},
	{"idle", "meta of idle", 1, 30}, // was moved
	{"reset \xff/", "", 1001, 1010},
}

func releasedRecord(name string, lsn wal.LSN) string {
	return strings.Repeat(fmt.Sprintf("%s %d;", name, lsn), int(lsn%7*(lsn%5)))
}

func TestReleasedSetsOpenWhole(t *testing.T) {
	for name, checksum := range releasedSets {
		dir := sample.Unpack(t, name, checksum)
		for added, o := range []wal.Options{{ReadOnly: true}, {MustExist: true}, {Recovery: wal.Paranoid}} {
			added = max(0, added-1)
			set, err := streams.Open(dir, &streams.Options{Log: o})
			require.NoError(t, err, "a released set must open")
			require.Len(t, set.Streams(), len(releasedStreams))
			for i, st := range set.Streams() {
				want := releasedStreams[i]
				require.Equal(t, []string{want.name, want.meta}, []string{st.Name(), string(st.Meta())})
				lsn := want.first
				require.Equal(t, lsn, st.FirstLSN())
				for r, err := range st.Records(lsn) {
					require.NoError(t, err)
					require.Equal(t, wal.Record{LSN: lsn, Data: []byte(releasedRecord(want.name, lsn)), More: lsn < want.last && (lsn%10 == 1 || lsn%10 == 2)}, r)
					lsn++
				}
				require.Equal(t, want.last+1+wal.LSN(added), lsn)
				if !o.ReadOnly {
					_, err := st.Append([]byte(releasedRecord(want.name, lsn)))
					require.NoError(t, err)
				}
			}
			require.NoError(t, set.Close())
		}
	}
}

func TestReleasedSetsSurviveAPowerLossInTheirFirstOpen(t *testing.T) {
	open := func(disk *waltest.Disk) {
		set, err := streams.Open("set", &streams.Options{Log: wal.Options{FS: disk.FS(), SegmentSize: 32 << 10}})
		require.NoError(t, err)
		for _, want := range releasedStreams {
			st, err := set.Stream(want.name)
			require.NoError(t, err)
			require.Equal(t, want.meta, string(st.Meta()))
			require.Equal(t, want.last, st.LastLSN())
			for r, err := range st.Records(want.first) {
				require.NoError(t, err)
				require.Equal(t, releasedRecord(want.name, r.LSN), string(r.Data))
			}
		}
		require.NoError(t, errors.Join(set.Rewrite(t.Context()), set.Close()))
	}
	for name, checksum := range releasedSets {
		sampledisk.AfterEachPowerLoss(t, sample.Unpack(t, name, checksum), "set", open, open)
	}
}

// The sample has one stream with three records, and has given up the second.
func TestAStoredRootNamesAGivenUpRecord(t *testing.T) {
	dir := sample.Unpack(t, "6647afb3-given-up", "f4625d781cf0ecd7d8e616f0179ca288d6321071efac8c2f7f90dd7b36506df1")
	set, err := streams.Open("set", &streams.Options{Log: wal.Options{FS: sampledisk.OnDisk(t, dir, "set").FS(), ReadOnly: true}})
	require.NoError(t, err)
	defer set.Close()
	data, err := set.Streams()[0].Read(3, nil)
	require.NoError(t, err)
	require.Equal(t, "third", string(data))
	_, err = set.Log().Checkpoint("copy")
	require.ErrorContains(t, err, "given up")
}

// The sample has lost its first changes, and walctl repair has accepted that. The stream with the number 2 has lost its name
// and its first record. The one with the number 4 stands for a stream that is gone.
func TestAReleasedSetKeepsItsNamelessStreams(t *testing.T) {
	dir := sample.Unpack(t, "1a442383-nameless", "78f6b3cc19e9797485e2db26ee8cb5ce7441d378ec0e6424e5e170aac19c1b07")
	_, err := streams.Open(dir, &streams.Options{Log: wal.Options{RefuseRestored: true}})
	require.ErrorIs(t, err, wal.ErrRestored)

	want := map[string]string{"lost+found/2": "2:busy 2;", "lost+found/4": "", "whole": "1:whole 1;"}
	for range 2 { // the second round finds the appends of the first
		set, err := streams.Open(dir, nil)
		require.NoError(t, err)
		require.Len(t, set.Streams(), len(want))
		require.Equal(t, set.Streams()[:2], set.Nameless())
		for _, st := range set.Streams() {
			got := ""
			for r, err := range st.Records(st.FirstLSN()) {
				require.NoError(t, err)
				got += fmt.Sprintf("%d:%s;", r.LSN, r.Data)
			}
			require.Equal(t, want[st.Name()], got, st.Name())
			lsn, err := st.Append([]byte("new"))
			require.NoError(t, err)
			want[st.Name()] += fmt.Sprintf("%d:new;", lsn)
		}
		require.NoError(t, set.Close())
	}
}
