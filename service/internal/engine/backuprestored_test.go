package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func limitSize(c *pb.LogConfig) { c.Delete, c.RetentionBytes = true, 2*wal.MinSegmentSize }

// outgrow gives the backup twice the limit of the log, while compaction keeps the log small. word gets a long key.
func (v *vault) outgrow(word func(key string, n int) string) {
	r := v.from
	r.reconfigure(limitSize)
	r.set("cold")
	for n := range 8 {
		r.set(word(strings.Repeat("k", wal.MinSegmentSize/2), n) + " last")
		v.run()
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		time.Sleep(2 * keepTombstones)
		require.NoError(r.t, r.CompactLog(ctx, "a"))
	}
	r.set("-recent last")
}

func updates(key string, _ int) string    { return key }
func tombstones(key string, n int) string { return fmt.Sprint("-", key, n) }

// hideCompaction makes the pieces as a server of the release c99afd1c does.
func (v *vault) hideCompaction() {
	read := v.Read
	v.Read = func(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
		piece, err := read(ctx, req)
		require.NoError(v.t, err)
		c, err := backup.DecodeCursor(piece.Cursor)
		require.NoError(v.t, err)
		for _, at := range c.Positions {
			at.Compacted, at.Purged = nil, 0
		}
		piece.Cursor, err = proto.Marshal(c)
		return piece, err
	}
}

func TestARestoredLogWithASizeLimitKeepsItsKeys(t *testing.T) {
	for name, c := range map[string]struct {
		word  func(string, int) string
		then  func(*pb.LogConfig)
		older bool
	}{
		"updates":                  {word: updates},
		"tombstones":               {word: tombstones},
		"updates, older server":    {word: updates, older: true},
		"tombstones, older server": {word: tombstones, older: true},
		"compaction turned off":    {word: updates, then: func(c *pb.LogConfig) { c.Compact = false }},
		"compaction put off":       {word: updates, then: func(c *pb.LogConfig) { c.MinCompactionLagMs = 1 << 40 }},
	} {
		t.Run(name, func(t *testing.T) {
			withVault(t, compacting(), func(r *rig, v *vault) {
				if c.older {
					v.hideCompaction()
				}
				v.outgrow(c.word)
				if c.then != nil {
					r.reconfigure(func(config *pb.LogConfig) { limitSize(config); c.then(config) })
				}
				v.run()
				n, result := v.restore(RestoreOptions{})
				require.Empty(r.t, result.Oversized)
				require.NoError(r.t, n.Maintain(ctx))
				require.Regexp(r.t, `^0cold .*17-recent 18last$`, n.words())
				if c.then != nil {
					require.Equal(r.t, r.words(), n.words())
				}
			})
		})
	}
}

func TestMembersGetTheRunsThatARestoreHasMade(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		v.outgrow(updates)
		v.run()
		d := waltest.New(512)
		_, err := v.restoreOn(d, RestoreOptions{})
		require.NoError(r.t, err)
		f := newFleet(r.t)
		f.spare(d)
		f.add(f.spare(waltest.New(512)))
		f.settle()
		b := f.nodes[1]
		require.NoError(r.t, b.TransferLeadership(ctx, "b"))
		require.NoError(r.t, b.Maintain(ctx))
		require.Equal(r.t, values(readAll(r)), values(readAll(b.rig)))
	})
}

func TestRestoreNamesTheLogsThatAreBeyondTheirSize(t *testing.T) {
	config := small()
	limitSize(config)
	withVault(t, config, func(r *rig, v *vault) {
		r.set(strings.Repeat(strings.Repeat("k", wal.MinSegmentSize/2)+" ", 8))
		v.run()
		n, result := v.restore(RestoreOptions{})
		require.Equal(r.t, []string{"a"}, result.Oversized)
		require.Len(r.t, readAll(n), 8)
		n, result = v.restore(RestoreOptions{NoSizeLimit: true})
		require.Empty(r.t, result.Oversized)
		require.NoError(r.t, n.Maintain(ctx))
		require.Len(r.t, readAll(n), 8)
	})
}

// moment returns a time after all earlier appends, and before all later ones.
func moment() time.Time {
	defer time.Sleep(time.Second)
	return time.Now()
}

// wordsAt returns the records of a restore to a time, and "..." if it says that some may be missing.
func (v *vault) wordsAt(at time.Time) string {
	n, result := v.restore(RestoreOptions{At: at})
	return n.words() + strings.Repeat(" ...", len(result.Short))
}

func TestATimeBetweenTwoSeriesIsReached(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.set("a b")
		v.run()
		r.set("c")
		before := moment()
		r.set("d")
		r.trim(1)
		v.Full, v.afterPut = true, func() error { return errLostAnswer }
		_, err := v.Run(ctx) // series 2 gets no point
		require.Error(r.t, err)
		v.afterPut = nil
		r.set("e")
		during := moment()
		r.set("f")
		v.run()
		require.Equal(r.t, "123", v.series())
		require.Equal(r.t, "0a 1b 2c", v.wordsAt(before))
		require.Equal(r.t, "0a 1b 2c 3d 4e", v.wordsAt(during))
		require.Equal(r.t, "1b 2c 3d 4e 5f", v.wordsAt(moment()))
	})
}

func TestKeepEndsASeriesWithALastRun(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		v.Keep = time.Second
		r.set("a")
		v.run()
		r.set("a")
		at := moment()
		r.set("bad")
		r.compactTo("1a 2bad") // the new series has no record in common with the old one
		require.True(r.t, v.run().Full)
		require.Equal(r.t, "0a 1a", v.wordsAt(at))
	})
}

func TestARestoreJoinsNoSeriesOfTwoHistories(t *testing.T) {
	for _, words := range []string{"", "x", "x y", "x x"} {
		withVault(t, compacting(), func(r *rig, v *vault) {
			r.set("a")
			older := r.disk.State().Oldest().Disk()
			r.set("lost")
			v.run()
			r.Close()
			r.options.Disk = diskOf(older)
			r.open()
			r.set(words)
			require.NoError(r.t, r.CompactLog(ctx, "a"))
			at := moment()
			v.Full = true
			v.run()
			require.Equal(r.t, "0a 1lost ...", v.wordsAt(at), words)
		})
	}
}

func TestARestoreTakesNothingFromALaterSeriesOfAnotherCluster(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		v.run()
		v.from, v.Full = simulated(r.t, nil), true
		v.from.set("other")
		at := moment()
		v.run()
		require.Empty(r.t, v.wordsAt(at))
	})
}

func TestARestoreNamesAnEarlierPointIfItLacksTheKeyOfTheNextSeries(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		v.run()
		at := moment()
		r.options.Codec, v.Full = codecOf(r.t, wal.Key{1}), true
		r.restart()
		v.run()
		v.refuses(RestoreOptions{At: at}, reason.Failed, "use --at 2000-01-01T00:00:01Z")
	})
}

func TestTheNextRunCompletesAnIncompletePoint(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, compacting(), func(f *fleet) {
		f.update(func(f *fleet) { f.tamper = func(to string, m Message) bool { return to != "c" || m.Group == 0 } })
		f.nodes[0].set("a")
		v := vaultOf(f.nodes[2].rig)
		require.True(f.t, v.run().Incomplete)
		at := moment()
		require.Equal(f.t, " ...", v.wordsAt(at))
		v.from = f.nodes[0].rig
		v.run()
		require.Equal(f.t, "0a", v.wordsAt(at))
	})
}
