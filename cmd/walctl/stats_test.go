package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

func TestStatsCountEveryByte(t *testing.T) {
	for name, fsys := range map[string]*memfs.Mem{"varied": varied(t), "three": threeSegments(t), "crashed": crashed(t, "one", "two")} {
		size := int64(0)
		for _, file := range must(fsys.List(dir)) {
			if _, ok := segment.ParseName(file); ok {
				size += int64(len(read(t, fsys, dir+"/"+file)))
			}
		}
		var l statsLine
		require.NoError(t, json.NewDecoder(strings.NewReader(walctl(fsys, "", "stats", "-json", dir).out)).Decode(&l))
		b := l.Bytes
		require.Equal(t, size, b.Records+b.Metas+b.Framing+b.Truncated+b.Unused+b.Other, name)
	}
}
