package machine_test

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// crashing is a machine with its set, if it has one.
type crashing struct{ *site }

func (c crashing) Close() error {
	c.close()
	return nil
}

// Each write is a batch of two rows. Two writers run beside saves of several chunks.
func TestBatchesAndSavesSurviveAllTroubles(t *testing.T) {
	for _, inSet := range []bool{false, true} {
		waltest.Run(t, waltest.Test[crashing]{
			Open: func(d *waltest.Disk) (crashing, error) {
				s := &site{t: t, disk: d, inSet: inSet}
				s.opts = machine.Options{SaveAfter: 300, ChunkSize: 100, Log: wal.Options{SegmentSize: 8 << 10, Logger: quiet}}
				err := s.tryOpen()
				if err != nil {
					s.close()
				}
				return crashing{s}, err
			},
			Work: func(c crashing, w *waltest.Writes) error {
				write := func(n int) error {
					_, err := c.DoBatch(t.Context(), []byte(row(2*n, 9)), []byte(row(2*n+1, 9)))
					return err
				}
				other := make(chan error)
				go func() { other <- errors.Join(w.Do(write), w.Do(write), w.Do(write)) }()
				return errors.Join(w.Do(write), c.Save(t.Context()), w.Do(write), <-other)
			},
			Check: func(c crashing, h waltest.History) (err error) {
				viewErr := c.View(func(s *table) { err = checkPairs(s, h) })
				return errors.Join(viewErr, err)
			},
			FailCalls: true, FillDisk: true, Kill: true, Resume: true,
			Sample: scale.Pick(t, 3, 10, 80, 0),
		})
	}
}

func checkPairs(s *table, h waltest.History) error {
	if s.Records != len(s.Rows) || s.Records%2 != 0 {
		return fmt.Errorf("%d records have made %d rows", s.Records, len(s.Rows))
	}
	for _, n := range h.Acked {
		if s.Rows[strconv.Itoa(2*n)] == "" || s.Rows[strconv.Itoa(2*n+1)] == "" {
			return fmt.Errorf("write %d is lost", n)
		}
	}
	return h.CheckCount(s.Records / 2)
}
