package wal_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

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

// An encrypted log, with its keys in a file.
func ExampleKeyFile() {
	root, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(root)
	dir, keyFile := filepath.Join(root, "log"), filepath.Join(root, "keys")
	key := strings.Repeat("0123456789abcdef", 4) // make a real one with: openssl rand -hex 32
	if err := os.WriteFile(keyFile, []byte(key), 0o600); err != nil {
		log.Fatal(err)
	}

	codec, err := wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(keyFile)})
	if err != nil {
		log.Fatal(err)
	}
	l, err := wal.Open(dir, &wal.Options{Codec: codec})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := l.Append([]byte("a secret")); err != nil {
		log.Fatal(err)
	}
	if err := l.Close(); err != nil {
		log.Fatal(err)
	}

	_, err = wal.Open(dir, nil)
	fmt.Println("needs a key:", errors.Is(err, wal.ErrKey))
	// Output: needs a key: true
}
