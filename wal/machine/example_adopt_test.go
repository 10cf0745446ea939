package machine_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

// An engine on the plain log has added 1, 2 and 3. Its last snapshot has the first two records.
func Example_adopt() {
	opts := &machine.Options{Log: wal.Options{FS: wal.NewMemFS()}}
	plain, err := wal.Open("db", &opts.Log)
	if err != nil {
		log.Fatal(err)
	}
	var b wal.Batch
	b.Add([]byte{1})
	b.Add([]byte{2})
	b.Add([]byte{3})
	_, err = plain.AppendBatch(&b)
	if err := errors.Join(err, plain.TruncateFront(3), plain.Close()); err != nil {
		log.Fatal(err)
	}
	snapshot, applied := binary.BigEndian.AppendUint64(nil, 1+2), wal.LSN(2)

	opts.Adopt = func() (io.Reader, wal.LSN, error) {
		return bytes.NewReader(snapshot), applied, nil // applied is the snapshot's last LSN
	}
	m, err := machine.Open("db", newCounter, opts)
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	fmt.Println(m.Do(context.Background(), []byte{4}))
	// Output: 10 <nil>
}
