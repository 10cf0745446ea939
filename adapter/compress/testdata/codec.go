package fuzz

// with-codec.sh adds this file to the tests of package fuzz.

import (
	"os"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/wal"
)

func init() {
	keys := func() ([]wal.Key, error) { return []wal.Key{{1}}, nil }
	name := os.Getenv("TEST_CODEC")
	options, ok := map[string]wal.CodecOptions{
		"encrypted":      {Keys: keys},
		"s2":             {Compressor: compress.S2()},
		"zstd":           {Compressor: compress.Zstd()},
		"s2+encrypted":   {Compressor: compress.S2(), Keys: keys},
		"zstd+encrypted": {Compressor: compress.Zstd(), Keys: keys},
	}[name]
	if !ok {
		panic("no codec " + name)
	}
	options.AcceptPlain = true // some scripts write segments by hand
	var err error
	if Codec, err = wal.NewCodec(options); err != nil {
		panic(err)
	}
}
