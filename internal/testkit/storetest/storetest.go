// Package storetest tests that an implementation of [archive.Store] keeps the contract.
package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidemark/tidemark/wal/archive"
)

// Listed is the number of objects in the test of listings. Give the store a smaller page.
const Listed = 30

// Run runs the tests. Each calls empty once, for two handles of a new store without objects.
func Run(t *testing.T, empty func(*testing.T) (first, second archive.Store)) {
	for _, c := range []struct {
		name string
		test func(first, second store)
	}{
		{"GetAppendsWhatPutStored", getAppendsWhatPutStored},
		{"GetKeepsItsLimit", getKeepsItsLimit},
		{"PutChecksItsCondition", putChecksItsCondition},
		{"DeleteFreesTheName", deleteFreesTheName},
		{"ListingsAreCompleteAndInOrder", listingsAreCompleteAndInOrder},
		{"OneOfRacingPutsWins", oneOfRacingPutsWins},
		{"GetBesidePutIsWhole", getBesidePutIsWhole},
		{"AnEndedContextIsNoAnswer", anEndedContextIsNoAnswer},
	} {
		t.Run(c.name, func(t *testing.T) {
			first, second := empty(t)
			c.test(store{first, t}, store{second, t})
		})
	}
}

func getAppendsWhatPutStored(first, second store) {
	for _, size := range []int{0, 1, 8<<20 + 1} {
		name, want := fmt.Sprint("Size-", size), make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(want) // never fails
		buffer := bytes.Clone(want)
		version := first.put(name, buffer, "")
		clear(buffer)
		for _, room := range []int{0, size + 100} {
			data, got, err := second.Get(first.t.Context(), name, 0, append(make([]byte, 0, room), "dst"...))
			if err != nil || got != version || string(data) != "dst"+string(want) {
				first.t.Fatalf("get %s: %d bytes, version %q, error %v; want dst and the object, version %q", name, len(data), got, err, version)
			}
		}
	}
}

func getKeepsItsLimit(s, _ store) {
	for name, content := range map[string]string{"empty": "", "four": "1234"} {
		s.put(name, []byte(content), "")
		for _, limit := range []int{1, 3, 4, 5, 1 << 20} {
			data, _, err := s.Get(s.t.Context(), name, limit, []byte("dst"))
			if want := "dst" + content[:min(limit, len(content))]; err != nil || string(data) != want {
				s.t.Errorf("get %s with the limit %d: %q, error %v; want %q", name, limit, data, err, want)
			}
		}
	}
}

func putChecksItsCondition(first, second store) {
	old := first.put("HEAD", []byte("one"), "")
	second.refuses("HEAD", "")
	second.has("HEAD", "one", old)

	current := second.put("HEAD", []byte("two"), old)
	first.refuses("HEAD", old)
	first.has("HEAD", "two", current)

	first.refuses("absent", current)
	first.lacks("absent")
}

func deleteFreesTheName(first, second store) {
	version, kept := first.put("a", []byte("one"), ""), first.put("ab", []byte("kept"), "")
	for _, name := range []string{"a", "a", "absent"} {
		if err := second.Delete(second.t.Context(), name); err != nil {
			second.t.Fatalf("delete %s: %v", name, err)
		}
	}
	first.lacks("a")
	first.has("ab", "kept", kept)
	first.lists("", "", []string{"ab"})
	first.refuses("a", version)
	second.has("a", "two", first.put("a", []byte("two"), ""))
}

func listingsAreCompleteAndInOrder(first, second store) {
	second.lists("", "", nil)
	all := []string{"HEAD", "piece", "piece0", "pieces", "snapshot-1"}
	for n := len(all); n < Listed; n++ {
		all = append(all, fmt.Sprint("piece-", n)) // piece-10 sorts before piece-5
	}
	for _, name := range all {
		first.put(name, []byte(name), "")
	}
	slices.Sort(all)
	for _, prefix := range []string{"", "piece", "piece-", "piece-1", "HEAD", "head", "q"} {
		for _, after := range []string{"", "A", "piece", "piece-1", "piece-17", "piece-9", "snapshot-1", "z"} {
			second.lists(prefix, after, slices.DeleteFunc(slices.Clone(all), func(name string) bool {
				return name <= after || !strings.HasPrefix(name, prefix)
			}))
		}
	}
}

// oneOfRacingPutsWins races for several names at once, since a server may be slow to decide a race.
func oneOfRacingPutsWins(first, second store) {
	var races sync.WaitGroup
	for n := range 16 {
		created, replaced := fmt.Sprint("created-", n), fmt.Sprint("replaced-", n)
		version := first.put(replaced, nil, "")
		races.Go(func() { race(first, second, created, "") })
		races.Go(func() { race(first, second, replaced, version) })
	}
	races.Wait()
}

// race lets two goroutines put with the same condition.
func race(first, second store, name, replaces string) {
	content := func(n int) string { return fmt.Sprintf("writer %d replaces %q", n, replaces) }
	var versions [2]string
	var errs [2]error
	var writers sync.WaitGroup
	start := make(chan struct{})
	for n, s := range []store{first, second} {
		writers.Go(func() {
			<-start
			versions[n], errs[n] = s.Put(s.t.Context(), name, []byte(content(n)), replaces)
		})
	}
	close(start)
	writers.Wait()
	winner := slices.Index(errs[:], nil)
	if winner < 0 || !errors.Is(errs[1-winner], archive.ErrConflict) {
		first.t.Errorf("puts of %s that replace %q: errors %v; want one nil and one conflict", name, replaces, errs)
		return
	}
	first.has(name, content(winner), versions[winner])
}

func getBesidePutIsWhole(first, second store) {
	const size, puts = 64 << 10, 10
	var versions [puts]string
	var reader sync.WaitGroup
	seen := map[byte]string{}
	versions[0] = first.put("HEAD", make([]byte, size), "")
	ctx, stop := context.WithCancel(first.t.Context())
	reader.Go(func() {
		for ctx.Err() == nil {
			data, version, err := second.Get(second.t.Context(), "HEAD", 0, nil)
			if err != nil || len(data) != size || bytes.Count(data, data[:1]) != size {
				second.t.Errorf("get: %d bytes, error %v; want %d equal bytes", len(data), err, size)
				return
			}
			seen[data[0]] = version
		}
	})
	defer func() {
		stop()
		reader.Wait()
		for n, version := range seen {
			if version != versions[n] {
				first.t.Errorf("get: the data of put %d with the version %q, want %q", n, version, versions[n])
			}
		}
	}()
	for n := 1; n < puts; n++ {
		versions[n] = first.put("HEAD", bytes.Repeat([]byte{byte(n)}, size), versions[n-1])
	}
}

// anEndedContextIsNoAnswer allows a store to ignore the context, if it gives the right results.
func anEndedContextIsNoAnswer(s, _ store) {
	version := s.put("HEAD", []byte("one"), "")
	ctx, cancel := context.WithCancel(s.t.Context())
	cancel()
	_, _, getErr := s.Get(ctx, "HEAD", 0, nil)
	names, listErr := s.List(ctx, "", "")
	_, putErr := s.Put(ctx, "other", nil, "")
	for _, err := range []error{getErr, listErr, putErr, s.Delete(ctx, "other")} {
		if err != nil && !errors.Is(err, context.Canceled) {
			s.t.Errorf("error %v, want %v", err, context.Canceled)
		}
	}
	if listErr == nil && len(names) == 0 {
		s.t.Error("list: no names and no error, want HEAD")
	}
	s.has("HEAD", "one", version)
}

// store has the words of the tests.
type store struct {
	archive.Store
	t *testing.T
}

func (s store) put(name string, data []byte, replaces string) (version string) {
	s.t.Helper()
	version, err := s.Put(s.t.Context(), name, data, replaces)
	if err != nil || version == "" || version == replaces {
		s.t.Fatalf("put %s in place of %q: version %q, error %v; want a new version", name, replaces, version, err)
	}
	return version
}

func (s store) refuses(name, replaces string) {
	s.t.Helper()
	if _, err := s.Put(s.t.Context(), name, []byte("refused"), replaces); !errors.Is(err, archive.ErrConflict) {
		s.t.Errorf("put %s in place of %q: error %v, want a conflict", name, replaces, err)
	}
}

func (s store) has(name, content, version string) {
	s.t.Helper()
	if data, got, err := s.Get(s.t.Context(), name, 0, nil); err != nil || string(data) != content || got != version {
		s.t.Errorf("get %s: %q, version %q, error %v; want %q, version %q", name, data, got, err, content, version)
	}
}

func (s store) lacks(name string) {
	s.t.Helper()
	for _, limit := range []int{0, 1} {
		if _, _, err := s.Get(s.t.Context(), name, limit, nil); !errors.Is(err, fs.ErrNotExist) {
			s.t.Errorf("get %s with the limit %d: error %v, want %v", name, limit, err, fs.ErrNotExist)
		}
	}
}

// lists reads all pages of a listing.
func (s store) lists(prefix, after string, want []string) {
	s.t.Helper()
	var got []string
	for last := after; len(got) <= len(want); last = got[len(got)-1] {
		page, err := s.List(s.t.Context(), prefix, last)
		if err != nil {
			s.t.Fatalf("list %q after %q: %v", prefix, last, err)
		}
		if len(page) == 0 {
			break
		}
		got = append(got, page...)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("list %q after %q: %q, want %q", prefix, after, got, want)
	}
}
