package queuefmt

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// ParseLedger decodes a meta. The errors are segment.ErrVersion and segment.ErrCorrupt.
func ParseLedger(meta []byte) (Ledger, error) {
	if !IsLedger(meta) {
		return Ledger{}, fmt.Errorf("%w: the meta is not the ledger of a queue", segment.ErrCorrupt)
	}
	p := parser{rest: meta[len(magic):]}
	format := p.number("version", math.MaxUint64)
	if p.err == nil && format != version && format != versionWithSkips {
		return Ledger{}, fmt.Errorf("%w: the queue has format %d, want %d or %d", segment.ErrVersion, format, version, versionWithSkips)
	}
	var l Ledger
	l.Serial = p.number("serial", math.MaxUint64)
	l.Time = time.UnixMilli(int64(p.number("time", math.MaxInt64)))
	l.Front = segment.LSN(p.number("front", math.MaxUint64))
	p.check("front", l.Front > 0)
	l.Dropped = p.number("dropped", math.MaxUint64)
	for i := range p.number("consumers", MaxConsumers) {
		c := p.consumer(l.Front)
		p.check("name", i == 0 || l.Consumers[i-1].Name < c.Name)
		l.Consumers = append(l.Consumers, c)
	}
	if format == versionWithSkips {
		l.Skips = p.skips()
	}
	p.check("length", len(p.rest) == 0 && len(meta) <= MaxSize)
	if p.err != nil {
		return Ledger{}, p.err
	}
	return l, nil
}

// parser keeps its first error. All later numbers are 0.
type parser struct {
	rest []byte
	err  error
}

func (p *parser) check(field string, valid bool) {
	if !valid && p.err == nil {
		p.err = fmt.Errorf("%w: the queue's ledger has no valid %q, %d bytes before its end", segment.ErrCorrupt, field, len(p.rest))
	}
}

func (p *parser) number(field string, most uint64) uint64 {
	n, size := binary.Uvarint(p.rest)
	p.check(field, size > 0 && n <= most)
	if p.err != nil {
		return 0
	}
	p.rest = p.rest[size:]
	return n
}

func (p *parser) name() string {
	size := int(p.number("name", MaxNameSize))
	name := string(p.rest[:min(size, len(p.rest))])
	p.check("name", len(name) == size && IsName(name))
	p.rest = p.rest[len(name):]
	return name
}

func (p *parser) consumer(front segment.LSN) Consumer {
	c := Consumer{Name: p.name()}
	c.Next = front + segment.LSN(p.number("next", math.MaxUint64-uint64(front)))
	c.Dropped = p.number("dropped", math.MaxUint64)
	c.Damaged = p.number("damaged", math.MaxUint64)
	from := front
	for range p.number("pending", MaxPending) {
		gap := p.number("gap", math.MaxUint64)
		p.check("gap", gap/2 < uint64(c.Next-from))
		item := Pending{ID: from + segment.LSN(gap/2), Attempts: 1}
		if gap%2 == 1 {
			item.Attempts = int(p.number("tries", MaxAttempts))
			item.Delay = time.Duration(p.number("delay", uint64(MaxDelay.Milliseconds()))) * time.Millisecond
		}
		c.Pending = append(c.Pending, item)
		from = item.ID + 1
	}
	return c
}

func (p *parser) skips() (skips Skips) {
	for range p.number("skips", MaxSkips) {
		skip := Skip{LSN: segment.LSN(p.number("lsn", math.MaxUint64)), ID: segment.LSN(p.number("id", math.MaxUint64))}
		p.check("lsn", skip.LSN > 0 && (len(skips) == 0 || skip.LSN > skips[len(skips)-1].LSN))
		p.check("id", skip.ID > skips.ID(skip.LSN))
		skips = append(skips, skip)
	}
	p.check("skips", len(skips) > 0)
	return skips
}
