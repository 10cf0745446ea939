package check

import (
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var a, b, c, d = Value{1, 0}, Value{1, 1}, Value{2, 0}, Value{3, 0}

// sound returns a history without anomalies. The log is a, b, c, and the append of d was refused.
func sound() *History {
	return &History{
		Appends: []Append{
			{Span{10, 20}, a, Acked, 0}, {Span{11, 21}, b, Acked, 1}, {Span{30, 40}, c, Unknown, 0}, {Span{30, 40}, d, Refused, 0},
		},
		Probes:   []Probe{{Span{22, 25}, "m1", 2}, {Span{60, 65}, "m2", 3}},
		Readers:  []*Reader{{"reader", []Poll{{End: 50, Records: []Record{{0, a}, {1, b}, {2, c}}}}}},
		Replicas: replicas(0, a, b, c),
	}
}

func replicas(start uint64, values ...Value) []Replica {
	return []Replica{{"m1", start, values}, {"m2", start, slices.Clone(values)}}
}

func (h *History) read(records ...Record) { h.Readers[0].Polls[0].Records = records }

func kinds(h *History) (kinds []Kind) {
	for _, anomaly := range h.Check() {
		kinds = append(kinds, anomaly.Kind)
	}
	return kinds
}

func TestEachAnomalyIsFound(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*History)
		want   []Kind
	}{
		"nothing": {func(h *History) {}, nil},
		"an unknown append is absent": {
			func(h *History) { h.Appends[3].Outcome = Unknown }, nil},
		"a reader skips trimmed records": {
			func(h *History) { h.Readers[0].Polls = []Poll{{45, 2, nil}, {50, 0, []Record{{2, c}}}} }, nil},
		"trimmed records were read": {
			func(h *History) { h.Replicas = replicas(2, c) }, nil},
		"trimmed records were not read": {
			func(h *History) { h.Replicas, h.Readers = replicas(2, c), nil }, []Kind{Unseen}},
		"all replicas lack an acknowledged record": {
			func(h *History) { h.Replicas, h.Readers, h.Probes = replicas(0, a), nil, nil }, []Kind{LostWrite}},
		"all replicas lack a record that was read": {
			func(h *History) { h.Replicas, h.Probes = replicas(0, a, b), nil }, []Kind{LostWrite}},
		"all replicas lack a record that a probe counted": {
			func(h *History) { h.Probes[1].Next = 4 }, []Kind{LostWrite}},
		"one replica is short": {
			func(h *History) { h.Replicas[1].Values, h.Readers, h.Probes = []Value{a, b}, nil, nil }, []Kind{LostWrite}},
		"one replica has another record": {
			func(h *History) { h.Appends[3].Outcome, h.Replicas[1].Values[2] = Unknown, d }, []Kind{InconsistentOffsets, LostWrite}},
		"two appends got one offset": {
			func(h *History) { h.Appends[3] = Append{Span{10, 20}, d, Acked, 0} }, []Kind{InconsistentOffsets, LostWrite}},
		"a retry was stored again": {
			func(h *History) { h.Replicas = replicas(0, a, b, c, c) }, []Kind{Duplicate}},
		"a refused append was stored": {
			func(h *History) { h.Replicas = replicas(0, a, b, c, d) }, []Kind{AbortedRead}},
		"a record comes from nowhere": {
			func(h *History) { h.Replicas = replicas(0, a, b, c, Value{9, 9}) }, []Kind{Unexpected}},
		"pipelined appends are swapped": {func(h *History) {
			h.Appends[0].Offset, h.Appends[1].Offset, h.Replicas, h.Readers = 1, 0, replicas(0, b, a, c), nil
		}, []Kind{NonmonotonicSend}},
		"a reader gets a record again": {
			func(h *History) { h.read(Record{0, a}, Record{0, a}) }, []Kind{NonmonotonicPoll}},
		"a reader skips a record": {
			func(h *History) { h.read(Record{0, a}, Record{2, c}) }, []Kind{PollSkip}},
		"a probe misses an acknowledged record": {
			func(h *History) { h.Probes[0].Next = 1 }, []Kind{StaleRead}},
		"a probe misses a record that was read": {
			func(h *History) { h.Probes[1].Next = 2 }, []Kind{StaleRead}},
		"a probe sees less than an earlier one": {
			func(h *History) { h.Readers, h.Probes = nil, append(h.Probes, Probe{Span{70, 75}, "m1", 2}) }, []Kind{StaleRead}},
		"a probe sees the future": {
			func(h *History) { h.Probes[0].Next = 3 }, []Kind{Realtime}},
		"a later append comes first": {
			func(h *History) { h.Appends[0].Span, h.Probes = Span{26, 28}, nil }, []Kind{Realtime}},
	} {
		t.Run(name, func(t *testing.T) {
			h := sound()
			test.change(h)
			require.Equal(t, test.want, kinds(h))
		})
	}
}

func TestDeclaredLossMustBeExact(t *testing.T) {
	after := func(from uint64, log ...Value) []Kind {
		h := sound()
		h.Lose(from)
		h.Replicas = replicas(0, log...)
		return kinds(h)
	}
	require.Equal(t, []Record{{1, b}}, sound().Lose(1))
	require.Empty(t, after(1, a))
	require.Contains(t, after(1), LostWrite)
	require.Contains(t, after(1, a, b), AbortedRead)
}

// concurrent returns a linearizable history in which each operation overlaps a few others.
func concurrent(random *rand.Rand, operations int) *History {
	h := &History{Replicas: replicas(0)[:1]}
	for i := range operations {
		at, next := time.Duration(100+10*i), h.Replicas[0].next()
		span := Span{at - time.Duration(random.IntN(30)), at + time.Duration(random.IntN(30))}
		if random.IntN(3) == 0 {
			h.Probes = append(h.Probes, Probe{span, "m1", next})
			continue
		}
		v := Value{uint32(i), 0}
		h.Appends = append(h.Appends, Append{span, v, []Outcome{Acked, Acked, Unknown}[random.IntN(3)], next})
		h.Replicas[0].Values = append(h.Replicas[0].Values, v)
	}
	return h
}

func TestPorcupineAgrees(t *testing.T) {
	verdicts := map[bool]int{}
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := concurrent(random, 40)
		shift := time.Duration(random.IntN(160) - 80)
		span := &h.Appends[random.IntN(len(h.Appends))].Span
		if seed%2 == 0 {
			span = &h.Probes[random.IntN(len(h.Probes))].Span
		}
		*span = Span{span.Start + shift, span.End + shift}

		_, err := h.CrossCheck(io.Discard)
		require.Equal(t, err == nil, len(h.Check()) == 0, "seed %d: %v, %v", seed, err, h.Check())
		verdicts[err == nil]++
	}
	require.Greater(t, min(verdicts[true], verdicts[false]), 200)
}

func TestPorcupineDrawsTheWindowThatFails(t *testing.T) {
	h := concurrent(rand.New(rand.NewPCG(1, 0)), 5000)
	windows, err := h.CrossCheck(io.Discard)
	require.NoError(t, err)
	require.Equal(t, 3, windows)

	var picture strings.Builder
	h.Probes[len(h.Probes)-1].Next -= 20
	windows, err = h.CrossCheck(&picture)
	require.ErrorContains(t, err, "Illegal")
	require.Equal(t, 2, windows)
	require.Contains(t, picture.String(), "<html")
}
