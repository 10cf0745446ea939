package main

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/dustin/go-humanize"
	"github.com/xhit/go-str2duration/v2"

	"github.com/tidemark/tidemark/service/client"
)

// numberForms sets how kong reads all integers and durations, from any source. By itself, it reads 010 as
// octal, and knows no days.
func numberForms() []kong.Option {
	options := []kong.Option{kong.TypeMapper(reflect.TypeFor[time.Duration](), mapText("duration", setDuration))}
	for kind := reflect.Int; kind <= reflect.Int64; kind++ {
		options = append(options, kong.KindMapper(kind, mapText("number", setInt)))
	}
	for kind := reflect.Uint; kind <= reflect.Uint64; kind++ {
		options = append(options, kong.KindMapper(kind, mapText("number", setUint)))
	}
	return options
}

func mapText(what string, set func(string, reflect.Value) error) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		token, err := ctx.Scan.PopValue(what)
		if err != nil {
			return err
		}
		return set(token.String(), target)
	}
}

func setInt(text string, v reflect.Value) error {
	n, err := strconv.ParseInt(text, 10, v.Type().Bits())
	if err != nil {
		return fmt.Errorf("got %q, want a whole number of at most %d", text, int64(math.MaxInt64)>>(64-v.Type().Bits()))
	}
	v.SetInt(n)
	return nil
}

func setUint(text string, v reflect.Value) error {
	n, err := strconv.ParseUint(text, 10, v.Type().Bits())
	if err != nil {
		return fmt.Errorf("got %q, want a whole number from 0 to %d", text, uint64(math.MaxUint64)>>(64-v.Type().Bits()))
	}
	v.SetUint(n)
	return nil
}

func setDuration(text string, v reflect.Value) error {
	d, err := parseDuration(text)
	v.SetInt(int64(d))
	return err
}

func parseDuration(text string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("got %q, want a duration such as 90s, 12h or 7d, of at most 292 years", text)
	}
	return d, nil
}

func parseOffset(text string) (uint64, error) { return strconv.ParseUint(text, 10, 63) }

// size is a number of bytes, written as 4096, 10MB or 1GiB.
type size int64

func (s *size) UnmarshalText(text []byte) error {
	n, err := humanize.ParseBytes(string(text))
	switch {
	case bytes.ContainsRune(text, ','): // ParseBytes reads 1,5GB as 15 GB
		return fmt.Errorf("got %q, but a comma may mark decimals or thousands: write 1.5 or 1500", text)
	case err != nil || n > math.MaxInt64/8: // the server multiplies budgets
		return fmt.Errorf("got %q, want a size below 1EiB, such as 4096, 10MB or 1GiB", text)
	case n < 1000 && bytes.ContainsRune(text, '.'): // 500.000 would be 500 bytes, and 0.5 no limit
		return fmt.Errorf("got %q, which is below 1kB: write a whole number of bytes, or a larger unit", text)
	}
	*s = size(n)
	return nil
}

func (s size) String() string { return humanize.IBytes(uint64(s)) }

// rate is a number of bytes a second, written as a size or as 50MiB/s.
type rate size

func (r *rate) UnmarshalText(text []byte) error {
	// 50Mb/s may mean bits, so it stays an error.
	return (*size)(r).UnmarshalText(bytes.Replace(text, []byte("B/s"), []byte("B"), 1))
}

// rateOrOff is a rate, or "off" for 0.
type rateOrOff rate

func (r *rateOrOff) UnmarshalText(text []byte) error {
	if string(text) == "off" {
		*r = 0
		return nil
	}
	return (*rate)(r).UnmarshalText(text)
}

// space is a size, or a percentage of the disk.
type space struct {
	bytes   size
	percent float64
}

func (s *space) UnmarshalText(text []byte) error {
	*s = space{}
	number, isPercent := strings.CutSuffix(string(text), "%")
	if !isPercent {
		return s.bytes.UnmarshalText(text)
	}
	percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || math.IsNaN(percent) || percent < 0 || percent > 100 {
		return fmt.Errorf("got %q, want a percentage from 0%% to 100%%, such as 2.5%%", text)
	}
	s.percent = percent
	return nil
}

// place is an offset, or "earliest".
type place struct {
	start    client.Start
	isOffset bool
}

func (p *place) UnmarshalText(text []byte) error {
	if string(text) == "earliest" {
		p.start = client.Earliest()
	} else if offset, err := parseOffset(string(text)); err == nil {
		p.start = client.From(offset)
		p.isOffset = true
	} else {
		return fmt.Errorf(`got %q, want an offset or "earliest"`, text)
	}
	return nil
}

// moment is a time in RFC 3339, or a period before now.
type moment struct{ time time.Time }

func (m *moment) UnmarshalText(text []byte) error {
	var ago period
	if err := ago.UnmarshalText(text); err == nil {
		m.time = time.Now().Add(-time.Duration(ago))
		return nil
	}
	at, err := time.Parse(time.RFC3339, string(text))
	if err != nil {
		return fmt.Errorf("got %q, want a time with seconds and a zone, such as 2026-01-31T12:00:00Z, or a duration before now, such as 15m", text)
	}
	m.time = at
	return nil
}

// period is a duration that is not negative.
type period time.Duration

const day = 24 * time.Hour

func (p *period) UnmarshalText(text []byte) error {
	switch d, err := parseDuration(string(text)); {
	case err != nil:
		return err
	case d < 0:
		return fmt.Errorf("got %q, want a duration that is not negative", text)
	case d > 0 && d < time.Millisecond: // it would become 0, which means no limit
		return errors.New("the shortest duration is 1ms")
	default:
		*p = period(d)
		return nil
	}
}

func (p period) String() string {
	d := time.Duration(p)
	if d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
