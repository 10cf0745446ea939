package compress_test

import (
	"bytes"
	"fmt"
	"log"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/wal"
)

func Example() {
	c, err := wal.NewCodec(wal.CodecOptions{Compressor: compress.Zstd()})
	if err != nil {
		log.Fatal(err)
	}
	l, err := wal.Open("data", &wal.Options{FS: wal.NewMemFS(), Codec: c})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	lsn, err := l.Append(bytes.Repeat([]byte("tide "), 1000))
	if err != nil {
		log.Fatal(err)
	}
	record, err := l.Read(lsn, nil)
	fmt.Println(len(record), l.Stats().Bytes < 100, err)
	// Output: 5000 true <nil>
}
