package wal_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
)

// releasedLogs have several segments each, from two runs of the writer. The records whose LSNs end
// in 1, 2 and 3 are a batch, which also sets the meta.
//
// A log that begins at 45 was truncated at both ends, and has reused files. One TruncateBack has cut
// a batch after record 62, and another was part of a batch. A killed writer got SIGKILL right after
// its last append. No writer has opened the checkpoint.
// In "ready", Close has left a segment. In "proved", the writer has died again right after its recovery.
// The logs of 1a442383 that begin at 71 were truncated at the front, and their FRONT has both hints.
var releasedLogs = []struct {
	name        string
	first, last wal.LSN
	checksum    string
}{
	{"883a03d-closed", 1, 125, "4d1bd5a34ef01e42f326374dcb2957edf8b25872019037e2015eabd2f90e7714"},
	{"883a03d-truncated", 45, 125, "aaa76acf7ec5f5fbac40dbfd367db378f8a52ed243e41ec7eb5ad84ce6682ff7"},
	{"883a03d-killed", 45, 125, "df201d1f666c634cfaf26a793c403fb0c7d2e5d5f76e02645c26afa2e5bd1927"},
	{"883a03d-direct", 1, 125, "50061987c7d9668a243fa27e30fd8677fdbb8ee005c8badabb32ea438d9527cf"}, // written past the page cache; killed
	{"883a03d-reset", 1001, 1025, "64627f03c9e6b75e97b46ebc6aeb518307c474348e47c3276574d15964957dc9"},
	{"2797597-closed", 45, 125, "16d1ab1bf5c54a8d0dbff706c55ffa0886a7eb3593de718ae63131848bf77af7"},
	{"2797597-killed", 45, 125, "2f142f35179c5f3772b8e56ce8c01745c60a008f28210d55ebf3157fc66c3ae3"},
	{"2797597-checkpoint", 45, 125, "3f9dacd5e6fb4d411a40abd1b61636f0f44caa1eb43df6a5fc55dc1dbafb2bc5"},
	{"60e7cdce-proved", 1, 125, "47e8e2fe6ffd23b981b598f17049f18abfd823fc7bf7351f5e254d60f45cb239"},
	{"60e7cdce-ready", 1, 125, "5f817da79bfaaf07c972b0d2d75881465617bc53aa82e3c50bcc7966af5a737a"},
	{"1a442383-closed", 71, 125, "2c432ef9de82ed53f202ebccbc2eca88754ea8818305c0017af95c91add3c749"},
	{"1a442383-killed", 71, 125, "eed25e3914abcdc7c50074fe1127adc6012a148fa872e79b6d75bb21708df96c"},
	{"1a442383-backup", 71, 125, "2fc16fc6f4ba3f2e71afea54bd87bdf4659f1166046ed38e85b1a80bbac4d5df"},
	{"c30e6802-skip", 71, 125, "7fe6dbe074a7bdc5718eeec3db630bf7a5bb8126dd6c767b2a08151895b4b670"}, // FRONT says where the dropped records end
	{"1a442383-accepted", 1, 125, releasedLosses["1a442383-accepted"]},
	{"1a442383-giving-up", 1, 125, releasedLosses["1a442383-giving-up"]},
}

// releasedLosses have the marks of a loss. In "accepted", walctl repair has given up two records, and has left the file
// .restored and an ended FRONT. In "giving-up", walctl drop has given up a lost journal, and has left the file .giving-up.
var releasedLosses = map[string]string{
	"1a442383-accepted":  "74553bbe584e4ba9de4fd1e7b28cb4034e33b5257d4d81960883e486685667b2",
	"1a442383-giving-up": "48038caece19d04b101480c9a6020625bd118da805107fecf33b37ba7cbf9b17",
}

func TestReleasedMarksOfALossCountUntilAProgramAcceptsThem(t *testing.T) {
	for name, checksum := range releasedLosses {
		dir := sample.Unpack(t, name, checksum)
		_, err := wal.Open(dir, &wal.Options{RefuseRestored: true})
		require.ErrorIs(t, err, wal.ErrRestored, name)
		for _, o := range []wal.Options{{}, {RefuseRestored: true}} {
			l, err := wal.Open(dir, &o)
			require.NoError(t, err, name)
			require.NoError(t, l.Close())
		}
	}
}

func releasedRecord(lsn wal.LSN) string {
	return strings.Repeat(fmt.Sprintf("record %d;", lsn), int(lsn%7*(lsn%11)))
}

func TestReleasedLogsOpenWhole(t *testing.T) {
	for _, s := range releasedLogs {
		t.Run(s.name, func(t *testing.T) {
			dir := sample.Unpack(t, s.name, s.checksum)
			openWhole := func(options wal.Options, last wal.LSN) *wal.Log {
				l, err := wal.Open(dir, &options)
				require.NoError(t, err, "a released log must open")
				t.Cleanup(func() { l.Close() })
				require.Equal(t, []wal.LSN{s.first, last}, []wal.LSN{l.FirstLSN(), l.LastLSN()})
				require.Equal(t, fmt.Sprint("meta ", s.last-4), string(l.Meta()))
				lsn := s.first
				for r, err := range l.Records(lsn) {
					require.NoError(t, err)
					require.Equal(t, lsn, r.LSN)
					require.Equal(t, releasedRecord(lsn), string(r.Data))
					cut := s.first == 45 && lsn == 62
					require.Equal(t, (lsn%10 == 1 || lsn%10 == 2) && !cut, r.More, "More of record %d", lsn)
					lsn++
				}
				require.Equal(t, last+1, lsn)
				for lsn := last; lsn >= s.first; lsn-- { // backwards, so that each read needs the index
					data, err := l.Read(lsn, nil)
					require.NoError(t, err)
					require.Equal(t, releasedRecord(lsn), string(data))
				}
				return l
			}
			require.NoError(t, openWhole(wal.Options{ReadOnly: true}, s.last).Close())

			l := openWhole(wal.Options{MustExist: true}, s.last)
			lsn, err := l.Append([]byte(releasedRecord(s.last + 1)))
			require.NoError(t, err)
			require.Equal(t, s.last+1, lsn)
			require.NoError(t, l.Close())

			openWhole(wal.Options{MustExist: true, Recovery: wal.Paranoid}, s.last+1)
		})
	}
}

// The writer of the sample appended eight records, kept five, and appended one more. The opening of
// the second segment has the bit TRUNCATES.
func TestAReleasedLogWithTheNoteOfATruncationOpensWhole(t *testing.T) {
	dir := sample.Unpack(t, "c99afd1c-truncated-back", "cc58dde501c41394f617835ec02c2997e6bfc075e155706f269f689213b234c4")
	want := []string{"record 1", "record 2", "record 3", "record 4", "record 5", "record 6 again"}
	for range 2 { // the second round finds the append of the first
		l, err := wal.Open(dir, &wal.Options{MustExist: true, Recovery: wal.Paranoid})
		require.NoError(t, err)
		var got []string
		for r, err := range l.Records(1) {
			require.NoError(t, err)
			got = append(got, string(r.Data))
		}
		require.Equal(t, want, got)

		_, err = l.Append([]byte("new"))
		require.NoError(t, err)
		want = append(want, "new")
		require.NoError(t, l.Close())
	}
}

// The log of the sample is a restored one. After its backup with ten records, the writer has kept two, appended three, and
// dropped the segment that began with the truncation. So only the fields HISTORY and TRUNCATION explain that.
func TestAReleasedBackupFollowsTheTruncationThatAnOpeningNames(t *testing.T) {
	dir := sample.Unpack(t, "ee91003e-past", "eb11dbe09e28c3608fabd546c157e3fc2027eef43211e9a08148972275a1695d")
	l, err := wal.Open(filepath.Join(dir, "log"), &wal.Options{MustExist: true, Recovery: wal.Paranoid})
	require.NoError(t, err)
	defer l.Close()
	require.Equal(t, []wal.LSN{4, 5}, []wal.LSN{l.FirstLSN(), l.LastLSN()})
	last, err := l.Checkpoint(filepath.Join(dir, "backup"))
	require.NoError(t, err)
	require.EqualValues(t, 5, last)
}
