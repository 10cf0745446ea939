package main

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/dustin/go-humanize"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/service/client"
)

// humanForms makes all integers and durations of the grammar accept the forms of package human, from
// any source. By itself, kong reads 010 as octal.
func humanForms() []kong.Option {
	options := []kong.Option{kong.TypeMapper(reflect.TypeFor[time.Duration](), mapText("duration", func(text string, v reflect.Value) error {
		d, err := human.Duration(text)
		v.SetInt(int64(d))
		return err
	}))}
	for kind := reflect.Int; kind <= reflect.Uint64; kind++ {
		options = append(options, kong.KindMapper(kind, mapText("number", setInteger)))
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

func setInteger(text string, v reflect.Value) error {
	unused := 64 - v.Type().Bits()
	if v.CanUint() {
		n, err := human.Uint(text, uint64(math.MaxUint64)>>unused)
		v.SetUint(n)
		return err
	}
	n, err := human.Int(text, int64(math.MinInt64)>>unused, int64(math.MaxInt64)>>unused)
	v.SetInt(n)
	return err
}

// size is a number of bytes, written as 4096, 10MB or 1GiB.
type size int64

func (s *size) UnmarshalText(text []byte) error { return s.read(human.Size, text) }

func (s *size) read(parse func(string) (int64, error), text []byte) error {
	n, err := parse(string(text))
	if err != nil {
		return err
	} else if n > math.MaxInt64/8 { // the server multiplies budgets
		return fmt.Errorf("got %q, want a size below 1EiB", text)
	}
	*s = size(n)
	return nil
}

func (s size) String() string { return humanize.IBytes(uint64(s)) }

// rate is a number of bytes a second, written as a size or as 50MiB/s.
type rate size

func (r *rate) UnmarshalText(text []byte) error { return (*size)(r).read(human.Rate, text) }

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

func (s *space) UnmarshalText(text []byte) (err error) {
	if *s = (space{}); !strings.Contains(string(text), "%") {
		return s.bytes.UnmarshalText(text)
	}
	s.percent, err = human.Percent(string(text))
	return err
}

// place is an offset, or "earliest".
type place struct {
	start    client.Start
	isOffset bool
}

func (p *place) UnmarshalText(text []byte) error {
	if string(text) == "earliest" {
		p.start = client.Earliest()
	} else if offset, err := human.Uint(string(text), math.MaxInt64); err == nil {
		p.start = client.From(offset)
		p.isOffset = true
	} else {
		return fmt.Errorf(`%w, as an offset, or "earliest"`, err)
	}
	return nil
}

// moment is a time, or a period before now.
type moment struct{ time time.Time }

var likePeriod = regexp.MustCompile(`^[\d.,]+ ?\pL[^:]*$`)

func (m *moment) UnmarshalText(text []byte) (err error) {
	var ago period
	if err = ago.UnmarshalText(text); err == nil {
		m.time = time.Now().Add(-time.Duration(ago))
	} else if !likePeriod.Match(text) {
		if m.time, err = human.Time(string(text)); err != nil {
			return advise(err, "A duration such as 15m means so long ago.")
		}
	}
	return err
}

// period is a duration that is not negative.
type period time.Duration

const day = 24 * time.Hour

func (p *period) UnmarshalText(text []byte) error {
	switch d, err := human.Duration(string(text)); {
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
