package kill

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// No simulated disk has the sync that many new logs of a journal share.
func TestPowerCutAmidManyNewLogs(t *testing.T) {
	for _, f := range askedFor(t) {
		t.Run(f.name, func(t *testing.T) {
			d := newDisk(t, f)
			acknowledged := cutAmidNewLogs(t, d)
			d.on()
			j, err := journal.Open(d.dir, nil)
			require.NoError(t, err)
			defer j.Close()
			for _, dir := range acknowledged {
				log, err := wal.Open(dir, &wal.Options{FS: j.FS(), ExpectLSN: 1})
				require.NoError(t, err, "a first append is lost")
				require.NoError(t, log.Close())
			}
		})
	}
}

// cutAmidNewLogs cuts the power once half of the logs have a record. It returns their directories.
func cutAmidNewLogs(t *testing.T, d *disk) (acknowledged []string) {
	const count = 200
	j, err := journal.Open(d.dir, &journal.Options{Sharing: journal.Always})
	require.NoError(t, err)
	defer j.Close()
	type result struct {
		dir string
		err error
	}
	results := make(chan result, count)
	over := make(chan struct{})
	var writers sync.WaitGroup
	defer writers.Wait()
	defer close(over)
	for n := range count {
		writers.Go(func() {
			dir := filepath.Join(d.dir, "logs", fmt.Sprint(n), "wal")
			log, err := wal.Open(dir, &wal.Options{FS: j.FS(), FirstSegmentSize: 64 << 10})
			if err == nil {
				defer log.Close()
				_, err = log.Append([]byte("first"))
			}
			results <- result{dir, err}
			<-over
		})
	}
	for range count / 2 {
		r := <-results
		require.NoError(t, r.err)
		acknowledged = append(acknowledged, r.dir)
	}
	d.cut(flushNothing)
	return acknowledged
}
