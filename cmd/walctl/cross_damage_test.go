package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/testkit/damage"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// crashedLog returns a log of that many records, as its process left it when it died. A group has 20
// records. No watermark covers the last one yet.
func crashedLog(t *testing.T, records, perSegment int) *damage.Log {
	fsys := memfs.NewMem()
	l, err := wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 64 << 10})
	require.NoError(t, err)
	for n := 1; n <= records; n++ {
		p, err := l.AppendAsync(fmt.Appendf(nil, "record %4d %070d", n, n))
		require.NoError(t, err)
		if n%20 == 0 {
			require.NoError(t, p.Wait(t.Context()))
		}
		if n%perSegment == 0 && n < records {
			require.NoError(t, l.Rotate())
		}
		if n == records-20 {
			pass() // the log writes a watermark
		}
	}
	left, err := damage.Read(fsys, dir)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	return left
}

// quarantined is a log after a point-in-time recovery.
func quarantined(l *damage.Log) {
	damage.ZeroSector(l)
	fsys := must(l.Write(dir))
	log := must(wal.Open(dir, &wal.Options{FS: fsys, Recovery: wal.PointInTime, ReuseLSNs: true}))
	must(0, log.Close())
	l.Files = must(damage.Read(fsys, dir)).Files
}

// TestTableOfDamage runs verify, recover and repair after each kind of damage. testdata/damage-table.golden
// has the results, and -update writes it.
//
// The log has 1,000 records in ten segments. Its process has died, and its last 20 records are not yet known
// to be durable. A second decoder tries every offset of every file. "walctl recover" runs before the repair,
// and must save every record that this decoder finds.
func TestTableOfDamage(t *testing.T) {
	var table strings.Builder
	inFixedWorld(t, func(t *testing.T) {
		sound := crashedLog(t, 1000, 100)
		kinds := slices.Concat([]damage.Kind{{Name: "none", Do: func(*damage.Log) {}}}, damage.Kinds,
			[]damage.Kind{{Name: "a point-in-time recovery gave up the records after the damage", Do: quarantined}})
		for _, k := range kinds {
			l := sound.Clone()
			k.Do(l)
			fmt.Fprintf(&table, "| %s | %s |\n", k.Name, strings.Join(treat(t, l), " | "))
		}
	})
	const head = "| damage | verify says | exit code | repair does | records that recover saves, of 1000 |\n|---|---|---|---|---|\n"
	golden(t, "damage-table", head+table.String())
}

// treat runs the commands on a damaged log, and returns the cells of its row.
func treat(t *testing.T, l *damage.Log) []string {
	mem, err := l.Write(dir)
	require.NoError(t, err)
	fsys := l.Deny(mem)
	verify := walctl(fsys, "", "verify", "-json", dir)
	n := requireAll(t, l, walctl(fsys, "", "recover", "-json", dir, "-").out)
	repair := walctl(fsys, "", "repair", "-json", dir)
	return []string{verdictOf(verify), fmt.Sprint(verify.exit), repairsOf(repair), fmt.Sprint(n)}
}

// requireAll expects in the output of recover all records that the second decoder finds. It returns
// how many there are.
func requireAll(t *testing.T, l *damage.Log, out string) (n int) {
	type record struct {
		LSN  uint64  `json:"lsn"`
		Data *[]byte `json:"data"`
	}
	var records []record
	for line := range strings.Lines(out) {
		var r record
		if json.Unmarshal([]byte(line), &r) == nil && r.Data != nil {
			records = append(records, r)
		}
	}
	for _, want := range l.Salvage() {
		if want.Meta {
			continue
		}
		if n == len(records) {
			t.Fatalf("record %d is missing", want.LSN)
		}
		if got := records[n]; got.LSN != want.LSN || !bytes.Equal(*got.Data, want.Data) {
			t.Fatalf("record %d is %q, want record %d, %q", got.LSN, *got.Data, want.LSN, want.Data)
		}
		n++
	}
	require.Len(t, records, n)
	return n
}

// objects returns the objects of a command's output that have that key.
func objects(out, key string) (list []map[string]any) {
	for line := range strings.Lines(out) {
		var o map[string]any
		if json.Unmarshal([]byte(line), &o) == nil && o[key] != nil {
			list = append(list, o)
		}
	}
	return list
}

// verdictOf returns the verdict of verify, and the records that it misses.
func verdictOf(r result) string {
	parts := []string{fmt.Sprint(objects(r.out, "verdict")[0]["verdict"])}
	for _, o := range objects(r.out, "damage") {
		var d damageLine
		must(0, json.Unmarshal(must(json.Marshal(o)), &d))
		if last := d.Last; last == nil || *last >= d.First {
			parts = append(parts, words.Gap(recovery.Piece{LSN: d.First, Last: *cmp.Or(last, &unknown)}))
		}
	}
	return strings.Join(parts, "; ")
}

var unknown = recovery.Unknown

// repairsOf returns what repair did, and what is left to do.
func repairsOf(r result) string {
	var actions []string
	for _, o := range objects(r.out, "action") {
		if action := fmt.Sprint(o["action"]); !slices.Contains(actions, action) {
			actions = append(actions, action)
		}
	}
	if len(actions) == 0 {
		actions = append(actions, "nothing")
	}
	var steps []string
	for _, o := range objects(r.out, "choice") {
		steps = append(steps, fmt.Sprint(o["choice"]))
	}
	if steps != nil {
		actions = append(actions, "then the choices: "+strings.Join(steps, ", "))
	}
	return strings.Join(actions, "; ")
}
