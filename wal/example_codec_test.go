package wal_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log"

	"github.com/tidemark/tidemark/wal"
)

// An encrypted log, and a rotation of its key. Most programs pass [wal.KeyFile] as Keys.
func ExampleCodec() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	var keys []wal.Key
	addKey := func() {
		var key wal.Key
		rand.Read(key[:])
		keys = append(keys, key)
	}
	addKey()
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: func() ([]wal.Key, error) { return keys, nil }})
	check(err)
	disk := wal.NewMemFS()
	l, err := wal.Open("data", &wal.Options{FS: disk, Codec: codec})
	check(err)
	_, err = l.Append([]byte("under the first key"))
	check(err)

	addKey()
	check(codec.Reload())
	check(l.Rotate()) // encrypts the meta again
	_, err = l.Append([]byte("under the second key"))
	check(err)
	for r, err := range l.Records(l.FirstLSN()) {
		fmt.Println(r.LSN, string(r.Data), err)
	}
	check(l.Close())

	_, err = wal.Open("data", &wal.Options{FS: disk})
	fmt.Println(errors.Is(err, wal.ErrKey))
	// Output:
	// 1 under the first key <nil>
	// 2 under the second key <nil>
	// true
}
