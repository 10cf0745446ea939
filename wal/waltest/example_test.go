package waltest_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"strconv"
	"sync/atomic"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// counter is a tiny engine. It has a sum in memory, a log of the numbers that were added to it,
// and a file with a checkpoint of both.
type counter struct {
	on  files.FS // files.OS(), or a Disk in the tests
	log *wal.Log
	sum int
	lsn wal.LSN // the last record that is in sum
}

// openCounter opens the engine. In production, onLog is nil, as in wal.Options.
func openCounter(on files.FS, onLog wal.FS) (*counter, error) {
	c := &counter{on: on}
	text, err := on.ReadFile("store/checkpoint")
	if err == nil {
		_, err = fmt.Sscan(string(text), &c.sum, &c.lsn)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	c.log, err = wal.Open("store/log", &wal.Options{FS: onLog, ExpectLSN: c.lsn, SegmentSize: wal.MinSegmentSize})
	if err != nil {
		return nil, err
	}
	for r, err := range c.log.Records(c.lsn + 1) {
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		n, _ := strconv.Atoi(string(r.Data))
		c.sum, c.lsn = c.sum+n, r.LSN
	}
	return c, nil
}

func (c *counter) Close() error { return c.log.Close() }

// add adds n, and returns when that is durable.
func (c *counter) add(n int) error {
	lsn, err := c.log.Append([]byte(strconv.Itoa(n)))
	if err == nil {
		c.sum, c.lsn = c.sum+n, lsn
	}
	return err
}

// checkpoint makes the sum durable, and then drops the records that it covers.
func (c *counter) checkpoint() error {
	err := files.Replace(c.on, "store/checkpoint", 0o644, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, c.sum, c.lsn)
		return err
	})
	if err != nil {
		return err
	}
	return c.log.TruncateFront(c.lsn + 1)
}

// An engine and its log lose power together, at every moment of their work.
func ExampleDisk() {
	type moment struct {
		state *waltest.State
		acked int64 // the sum that the engine had acknowledged
	}
	var moments []moment
	var acked atomic.Int64 // atomic, since the log calls OnChange from its own goroutines too
	d := waltest.New(512)
	d.OnChange(func(waltest.Call) { moments = append(moments, moment{d.State(), acked.Load()}) })

	c, err := openCounter(d, d.FS())
	if err != nil {
		log.Fatal(err)
	}
	for n := range 10 {
		if err := c.add(1); err != nil {
			log.Fatal(err)
		}
		acked.Add(1)
		if n%3 == 2 {
			if err := c.checkpoint(); err != nil {
				log.Fatal(err)
			}
		}
	}
	d.OnChange(nil)
	moments = append(moments, moment{d.State(), acked.Load()})
	c.log.Close()

	found := map[int]bool{} // how far the sums were above the acknowledged ones
	for _, m := range moments {
		for img := range m.state.Images(50, 1) {
			d := img.Disk()
			c, err := openCounter(d, d.FS())
			if err != nil {
				log.Fatalf("after %d: %v\n%v", m.acked, err, img)
			}
			if c.sum != int(m.acked) && c.sum != int(m.acked)+1 { // one add may have been under way
				log.Fatalf("after %d: the sum is %d\n%v", m.acked, c.sum, img)
			}
			found[c.sum-int(m.acked)] = true
			c.log.Close()
		}
	}
	fmt.Println(len(moments) > 50, found)
	// Output:
	// true map[0:true 1:true]
}

// Each call of a checkpoint fails, one after the other. The sum survives every time.
func ExampleDisk_Fail() {
	failed := 0
	for n := 0; ; n++ {
		d := waltest.New(512)
		c, err := openCounter(d, d.FS())
		if err != nil {
			log.Fatal(err)
		}
		if err := c.add(7); err != nil {
			log.Fatal(err)
		}
		d.Fail(waltest.Fault{At: n, Match: func(c waltest.Call) bool {
			return c.Name == "store/checkpoint.tmp" || c.Name == "store"
		}})
		if c.checkpoint() != nil {
			failed++
		}
		hit := d.Failed() > 0
		d.Heal()
		c.log.Close()
		c, err = openCounter(d, d.FS())
		if err != nil || c.sum != 7 {
			log.Fatal("call ", n, ": ", c, err)
		}
		c.log.Close()
		if !hit { // the checkpoint has no call n
			break
		}
	}
	fmt.Println(failed, "failing calls made the checkpoint fail")
	// Output:
	// 6 failing calls made the checkpoint fail
}
