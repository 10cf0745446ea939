package engine

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// wordy returns offsets of log "a" that take about 4 KiB each.
func wordy(n int) (offsets []*pb.GroupOffset) {
	for i := range n {
		offsets = append(offsets, &pb.GroupOffset{Log: "a", Partition: uint32(i), Metadata: strings.Repeat("m", 4000)})
	}
	return offsets
}

func TestAbandonedGroupsLeaveRoomForExistingOnes(t *testing.T) {
	var lines bytes.Buffer
	r := start(t, Options{Memory: 1 << 30, Logger: slog.New(slog.NewTextHandler(&lines, nil))}, &pb.LogConfig{Partitions: 20})
	r.commit("billing", "a/0=1")
	require.Empty(t, r.Usage().Warnings())

	// fill commits to the groups 0, 1 and so on, until the engine refuses that.
	fill := func(offsets int) {
		var err error
		for i := 0; err == nil; i++ {
			err = r.CommitOffsets(fmt.Sprint(i), wordy(offsets))
		}
		requireReason(t, reason.TooLarge, err)
	}
	fill(10)
	require.InDelta(t, 16<<20, r.Usage().GroupBytes, 50<<10)
	require.NoError(t, r.CommitOffsets("billing", wordy(19)))
	fill(20)
	require.InDelta(t, 18<<20, r.Usage().GroupBytes, 50<<10)
	require.NoError(t, r.SetMembership("billing", bulky(1<<20)))
	require.NoError(t, r.CommitOffsets("billing", wordy(20)))
	requireReason(t, reason.TooLarge, r.SetMembership("billing", bulky(3<<20)))
	requireReason(t, reason.TooLarge, r.SetMembership("new", membersOf("m")))

	require.Len(t, r.Usage().Warnings(), 1)
	require.NoError(t, r.Maintain(ctx))
	require.NoError(t, r.Maintain(ctx))
	require.NoError(t, r.Close())
	require.Equal(t, 1, strings.Count(lines.String(), "tidemark groups delete --idle"))
}

func (r *rig) groupNames() (names []string) {
	for _, g := range r.Groups() {
		names = append(names, g.Group)
	}
	return names
}

func TestOnlyIdleGroupsExpireAndOnlyOnRequest(t *testing.T) {
	const day = 24 * time.Hour
	inBubble(t, func(r *rig) {
		for _, name := range []string{"gone", "joined", "left", "quiet"} {
			r.commit(name, "a/0=1")
		}
		require.NoError(t, r.SetMembership("joined", membersOf("m")))
		require.NoError(t, r.SetMembership("left", membersOf("m")))
		require.NoError(t, r.Maintain(ctx))
		time.Sleep(30 * day)
		require.NoError(t, r.Maintain(ctx))
		r.commit("quiet", "a/0=1")
		require.NoError(t, r.SetMembership("left", membersOf()))
		requireReason(t, reason.GroupInUse, r.DeleteIdleGroup("quiet", day))

		r.options.ExpireGroups = day
		r.restart()
		require.NoError(t, r.Maintain(ctx))
		require.Len(t, r.Groups(), 4, "the consumers have had no time to come back")
		time.Sleep(time.Hour)
		require.NoError(t, r.Maintain(ctx))
		require.Equal(t, []string{"joined", "left", "quiet"}, r.groupNames())
		time.Sleep(day)
		require.NoError(t, r.Maintain(ctx))
		require.Equal(t, []string{"joined"}, r.groupNames())
	})
}

func (r *rig) named(name string) entry.Producer {
	r.t.Helper()
	p, err := r.InitProducer(name)
	require.NoError(r.t, err)
	return p
}

func everyName(ProducerName) bool { return true }

func TestANewNameReplacesUnusedOnesAndFencesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := inMemory(t, nil)
		busy, unused := r.named("busy"), r.named("unused")
		r.put(batchAt(0, 1), by(busy.ID, 0, 0))
		time.Sleep(time.Second)
		var last entry.Producer
		for i := range producers.MaxNames - 2 {
			last = r.named(fmt.Sprint("job-", i))
		}
		require.Len(t, r.Usage().Warnings(), 1)

		r.named("one more")
		require.False(t, r.isFailure())
		require.Equal(t, producers.MaxNames-100+1, r.Usage().ProducerNames)
		r.put(batchAt(1, 1), by(busy.ID, 0, 1))
		r.put(batchAt(2, 1), by(last.ID, 0, 0))
		r.refuses(reason.Fenced, batchAt(3, 1), by(unused.ID, 0, 0))
		r.put(batchAt(3, 1), by(r.named("unused").ID, 0, 0))
	})
}

func TestNamesThatAppendStayForSevenDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := inMemory(t, nil)
		for i := range producers.MaxNames {
			r.put(batchAt(uint64(i), 1), by(r.named(fmt.Sprint(i)).ID, 0, 0))
		}
		_, err := r.InitProducer("new")
		require.Contains(t, requireReason(t, reason.TooLarge, err).Message, "tidemark producers delete")
		require.True(t, r.isFailure())
		time.Sleep(7 * 24 * time.Hour)
		r.named("new")
	})
}

func TestAClusterFreesNames(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		p := a.named("p")
		freed, err := a.FreeProducerNames(ctx, everyName)
		require.NoError(t, err)
		require.Len(t, freed, 1)
		for _, n := range f.nodes {
			f.await("the name is gone", func() bool { return n.Usage().ProducerNames == 0 })
		}
		f.leader().refuses(reason.Fenced, batchAt(0, 1), by(p.ID, 0, 0))
	})
}

// Never change these commands: every later release must read them.
var storedCommands = []string{
	// A snapshot with the groups g and untimed, the producers p (7) and q (8), and the freed id 9.
	"4a4b0a0908011201611a020801120d0a016712050a0161180128d00f12100a07756e74696d656412050a016118021a0a0a01701007180320a01f1a050a01711008280242080900000000000000",
	"220a0a016812050a0161180378f02e", // a commit of group h, with its time
	"8201030a0171",                   // frees q
}

func TestStoredTimesAndFreedNamesOpenWhole(t *testing.T) {
	inBubble(t, func(r *rig) {
		var records [][]byte
		for _, text := range storedCommands {
			payload, err := hex.DecodeString(text)
			require.NoError(t, err)
			records = append(records, entry.Entry{Header: entry.Header{Kind: entry.KindCommand, Term: 1}, Payload: payload}.Append(nil))
		}
		r.writeMeta(records...)
		for range 2 { // the second time from a new snapshot
			r.restart()
			for name, used := range map[string]int64{"g": 1000, "h": 3000, "untimed": time.Now().UnixMilli()} {
				require.Equal(t, used, r.Group(name).GetUsedMs(), name)
			}
			names, err := r.ProducerNames(ctx, everyName)
			require.NoError(t, err)
			require.Len(t, names, 1)
			require.Equal(t, "p 3 2000", fmt.Sprint(names[0].Name, " ", names[0].Epoch, names[0].Used.UnixMilli()))
			r.refuses(reason.Fenced, batchAt(0, 1), by(8, 0, 0))
			r.refuses(reason.Fenced, batchAt(0, 1), by(9, 0, 0))

			require.NoError(t, r.SetMembership("large", bulky(4<<20))) // that makes a snapshot due
			require.Greater(t, r.metaLog().FirstLSN(), wal.LSN(len(records)))
		}
	})
}

func TestHiddenFilesDoNotMakeADirectoryForeign(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, ".DS_Store"), nil, 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(dir, ".snapshot"), 0o700))
	start(t, Options{Dir: dir, Reserve: -1}, nil).restart()
}
