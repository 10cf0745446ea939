package segment

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// filled writes 1 MiB in groups of n records. Record i has size(i) bytes.
func filled(b *testing.B, n int, size func(i int) int) *seg {
	b.Helper()
	s := create(b, memfs.NewMem(), header(8))
	require.NoError(b, s.w.Open(Opening{Irregular: s.w.Header().ID}, nil, 0, 1, drafts(), false))
	for i := 0; s.w.Off() < 1<<20; {
		buf := drafts()
		for range n {
			buf = AppendDraft(buf, TypeRecord, false, make([]byte, size(i)))
			i++
		}
		require.NoError(b, s.w.Write(buf))
	}
	return s
}

func equally(int) int { return 100 }
func mixed(i int) int { return i * 37 % 200 }

func (s *seg) file() *File { return fileOf(bytes.NewReader(s.bytes()), "x", s.w.Header()) }

// discarding is a file whose writes cost nothing.
type discarding struct{ vfs.File }

func (discarding) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (discarding) Allocate(int64) error                   { return nil }

func BenchmarkScan(b *testing.B) {
	for _, n := range []int{1, 100} {
		b.Run(fmt.Sprint("groups of ", n), func(b *testing.B) {
			s := filled(b, n, mixed)
			f, off := s.file(), s.w.Off()
			b.SetBytes(off)
			var sc Scanner
			for b.Loop() {
				sc.Start(f, off)
				for sc.Next() != StepEnd {
				}
				require.NoError(b, sc.Stop().Err)
			}
		})
	}
}

func BenchmarkRead(b *testing.B) {
	for name, size := range map[string]func(int) int{"equal sizes": equally, "mixed sizes": mixed} {
		b.Run(name, func(b *testing.B) {
			s := filled(b, 10, size)
			f, off, lsn := s.file(), s.w.Off(), LSN(1)
			require.NoError(b, f.ReadFirst(off))
			var r Reader
			var buf []byte
			for b.Loop() {
				var err error
				buf, err = r.Read(f, s.w.Index(), lsn, off, buf[:0])
				if err != nil {
					b.Fatal(err)
				}
				if lsn += 61; lsn >= s.w.next {
					lsn = 1 + lsn%61
				}
			}
		})
	}
}

func BenchmarkWrite(b *testing.B) {
	for _, n := range []int{1, 100} {
		b.Run(fmt.Sprint("groups of ", n), func(b *testing.B) {
			s := filled(b, n, equally)
			s.w.file = discarding{s.w.file}
			buf := drafts()
			for range n {
				buf = AppendDraft(buf, TypeRecord, false, make([]byte, 100))
			}
			for b.Loop() {
				if err := s.w.Write(buf); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
