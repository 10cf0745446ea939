package machine_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

type counter struct{ n int64 }

func newCounter() *counter { return new(counter) }

func (c *counter) Apply(_ wal.LSN, record []byte) int64 {
	c.n += int64(record[0])
	return c.n
}

func (c *counter) Snapshot() func(io.Writer) error {
	n := c.n // a copy, since Apply goes on
	return func(w io.Writer) error { return binary.Write(w, binary.BigEndian, n) }
}

func (c *counter) Restore(r io.Reader) error { return binary.Read(r, binary.BigEndian, &c.n) }

func countRun(dir string) (int64, error) {
	m, err := machine.Open(dir, newCounter, nil) // recovers
	if err != nil {
		return 0, err
	}
	n, err := m.Do(context.Background(), []byte{1}) // durable when it returns
	return n, errors.Join(err, m.Close())
}

// A counter that survives restarts and crashes.
func Example() {
	dir, err := os.MkdirTemp("", "counter")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	for range 3 {
		fmt.Println(countRun(dir))
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 3 <nil>
}
