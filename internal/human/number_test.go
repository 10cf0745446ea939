package human

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// check tries the texts that parse accepts, and those that it refuses with a cause.
func check[T any](t *testing.T, parse func(string) (T, error), good map[string]T, bad map[string]string) {
	t.Helper()
	for text, want := range good {
		got, err := parse(text)
		assert.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	for text, cause := range bad {
		_, err := parse(text)
		assert.ErrorContains(t, err, cause, text)
		assert.ErrorContains(t, err, strconv.Quote(text))
	}
}

func TestIntegersAreDecimal(t *testing.T) {
	check(t, func(s string) (uint64, error) { return Uint(s, math.MaxUint64) },
		map[string]uint64{"0": 0, "010": 10, "08": 8, "0_10": 10, "+7": 7, " 7\r": 7, "1_000": 1000, "10.0": 10, "0x10": 16, "0o10": 8, "0b10": 2,
			"18446744073709551615": math.MaxUint64},
		map[string]string{"": "whole", "1,000": "comma", "1.000": "point", "1e3": "whole", "1 000": "whole", "_1": "whole", "0x": "whole",
			"0b2": "whole", "-1": "at least 0", "18446744073709551616": "at most"})
	check(t, func(s string) (int64, error) { return Int(s, -10, 10) },
		map[string]int64{"-010": -10, "010": 10}, map[string]string{"-11": "at least -10", "11": "at most 10"})
}

func TestSizes(t *testing.T) {
	check(t, Size,
		map[string]int64{"0": 0, "0B": 0, "010": 10, "010k": 10_000, "0x1B": 27, "1MiB": 1 << 20, "1 mib": 1 << 20, "1\u00a0Mi": 1 << 20,
			"10MB": 1e7, "1.5GB": 15e8, ".5G": 5e8, "5.G": 5e9, "1.1KiB": 1126, "4.35MB": 4_350_000, "4096.0": 4096, "7EiB": 7 << 60, "9EB": 9e18,
			"1,000": 1000, "1,048,576": 1 << 20, "1,000,000kB": 1e9, "1,000.5kB": 1_000_500, "1_000kB": 1e6},
		map[string]string{"1,5GB": "comma", "0,5G": "comma", "1,500GB": "comma", "0,500": "comma", "1,5": "comma", "1.000,5MB": "comma",
			"4.000": "decimals", "1.5": "decimals", "0.0001kB": "decimals", "8EiB": "below", "9223372036854775808": "at most", "-1": "at least",
			"": "a size", "MB": "a size", "-1MB": "a size", "1iB": "a size", "1kmB": "a size", "1Gbit": "a size", "1.000.000": "a size", "5%": "a size"})
}

func TestPercentages(t *testing.T) {
	check(t, Percent, map[string]float64{"5%": 5, "2.5 %": 2.5, "010%": 10, "0%": 0, "100%": 100},
		map[string]string{"5": "percentage", "101%": "percentage", "-1%": "percentage", "NaN%": "percentage", "2,5%": "comma"})
}

func TestDurations(t *testing.T) {
	check(t, Duration,
		map[string]time.Duration{"0": 0, "010s": 10 * time.Second, "2w": 14 * day, "1d6h": 30 * time.Hour, "1d 6h": 30 * time.Hour,
			"1.5d": 36 * time.Hour, "7 Days": 7 * day, "1y": 365 * day, "5min": 5 * time.Minute, "-1m30s": -90 * time.Second},
		map[string]string{"": "a duration", "d": "a duration", "-+1s": "a duration", "1h-5m": "a duration", "30": "no unit", "1h30": "no unit",
			"1,5d": "comma", "1M": "minutes or months", "2 months": "months differ", "1x": "no unit of time", "293y": "292 years", "200y200y": "292 years"})
}

func TestTimes(t *testing.T) {
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC).UnixMilli()
	const hour = 3_600_000
	check(t, func(s string) (int64, error) { at, err := timeIn(s, time.UTC); return at.UnixMilli(), err },
		map[string]int64{"2026-01-31": noon - 12*hour, "2026-01-31 12:00": noon, "2026-01-31T12:00Z": noon, "2026-01-31t12:00:00z": noon,
			"2026-01-31 9:00": noon - 3*hour, "2026-01-31T13:00:00+0100": noon, "2026-01-31 13:00 +01": noon, "2026-01-31T06:30-05:30": noon,
			"2026-01-31 12:00:00.25 UTC": noon + 250, "2026-01-31 12:00:00,25": noon + 250, "2026-01-31 12:00:00 +0000 UTC": noon, fmt.Sprint(noon): noon},
		map[string]string{fmt.Sprint(noon / 1000): "like seconds", fmt.Sprint(noon * 1000): "13 digits", "20260131": "13 digits", "202601311200": "13 digits",
			"01/02/2026": "day and month", "2026-01-31 12:00 CST": "zone", "2026-02-30": "no such time", "2026-01-31 24:30": "no such time",
			"2026-01-31 1:00 PM": "want a time", "12:00": "want a time", "": "want a time"})
}

func TestPrintedValuesReadBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		n := random.Int64() >> random.IntN(63)
		size, err := Size(fmt.Sprintf("%0*d", random.IntN(25), n))
		require.NoError(t, err)
		require.Equal(t, n, size)

		d, err := Duration(time.Duration(-n).String())
		require.NoError(t, err)
		require.EqualValues(t, -n, d)

		want := time.Unix(n%(1<<32)/60*60, 0).In(time.FixedZone("", (random.IntN(97)-48)*900))
		for _, layout := range []string{time.RFC3339, "2006-01-02 15:04 -0700"} {
			got, err := Time(want.Format(layout))
			require.NoError(t, err)
			require.True(t, got.Equal(want), "got %v, want %v", got, want)
		}
	}
}

// FuzzValues checks that a text which the standard library accepts has the same meaning here.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{"010", "-0x_f", "1h.5m", "1.µs", "1,000kB", "5 %", "2026-01-31T12:00:00.5+01:00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, base := range []int{10, 0} {
			mayBeOctal := base == 0 && !strings.ContainsAny(text, "xXoObB")
			if want, err := strconv.ParseInt(text, base, 64); err == nil && !mayBeOctal {
				got, err := Int(text, math.MinInt64, math.MaxInt64)
				require.NoError(t, err)
				require.Equal(t, want, got)
			}
		}
		if want, err := time.ParseDuration(text); err == nil && want.Abs() < 290*365*day {
			got, err := Duration(text)
			require.NoError(t, err)
			require.LessOrEqual(t, (want - got).Abs(), time.Duration(len(text))) // it rounds each term
		}
		got, err := Time(text)
		if want, strict := time.Parse(time.RFC3339, text); strict == nil {
			require.NoError(t, err)
			require.True(t, got.Equal(want))
		}
		size, _ := Size(text)
		require.GreaterOrEqual(t, size, int64(0))
		percent, _ := Percent(text)
		require.True(t, percent >= 0 && percent <= 100)
	})
}
