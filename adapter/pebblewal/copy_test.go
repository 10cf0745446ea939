package pebblewal_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/testkit/scale"
)

func TestReplicaRefusesACopyThatHasTakenWrites(t *testing.T) {
	for _, wasReplica := range []bool{false, true} {
		_, o := fresh()
		db := open(t, "db", o)
		add(t, db, "a=1")
		replica := replicaOf(t, db, *o)
		last, err := db.Checkpoint("copy")
		require.NoError(t, err)
		if wasReplica {
			asReplica := *o
			asReplica.Replica = true
			require.NoError(t, open(t, "copy", &asReplica).Close())
		}

		copied := open(t, "copy", o)
		require.Equal(t, last, copied.Applied())
		add(t, copied, "a=2")
		run := firstRun(t, copied, last+1)
		fails(t, replica.Replicate(run), pebblewal.ErrMismatch, "start the replica from a checkpoint")

		require.NoError(t, copied.Close())
		copied = open(t, "copy", o)
		add(t, copied, "a=3")
		require.Equal(t, run.ID, firstRun(t, copied, last+2).ID, "a restart keeps the ID")
		require.Equal(t, "a=123", dump(t, copied))
	}
}

func TestPowerLossWhileACopyGetsItsID(t *testing.T) {
	d, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	original := firstRun(t, db, 1).ID
	require.NoError(t, errOf(db.Checkpoint("copy")))
	require.NoError(t, db.Close())
	for _, m := range record(d, nil, func() { require.NoError(t, open(t, "copy", o).Close()) }) {
		for img := range m.state.Images(scale.Pick(t, 1, 2, 6, 50), 1) {
			copied := open(t, "copy", on(img.Disk()))
			add(t, copied, "a=2")
			require.Equal(t, "a=12", dump(t, copied), img)
			require.NotEqual(t, original, firstRun(t, copied, 2).ID, img)
			require.NoError(t, copied.Close())
		}
	}
}
