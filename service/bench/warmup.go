package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/internal/vfs"
)

// A rate is level if it has stopped rising, and the JVM has little left to compile. On few processors, the rate may rest
// for a minute while the compilers work.
const (
	levelRise      = 1.05
	levelCompiling = 0.1 // of a core

	leastPasses  = 6
	leastRecords = 10 // for each partition
	mostWarmUps  = 20 // a warm-up takes at most so many turns, and that of Kafka so many times -warm-up
)

// pass is one turn for each topic of Apache Kafka without a sync.
type pass struct {
	rate      float64 // the geometric mean
	compiling float64 // the share of a core
}

// warmth is the course of Apache Kafka's warm-up.
type warmth struct {
	partitions []int
	passes     []pass
	took       time.Duration
}

// lastThird returns the medians of that part of the passes, since single ones are noisy. rise is the rate, relative to
// that of the third before.
func (w warmth) lastThird() (rise, compiling float64) {
	rates := rounds.Figures(w.passes, func(p pass) float64 { return p.rate })
	shares := rounds.Figures(w.passes, func(p pass) float64 { return p.compiling })
	third := len(rates) / 3
	from := len(rates) - third
	return rounds.Median(rates[from:]) / rounds.Median(rates[from-third:from]), rounds.Median(shares[from:])
}

func (w warmth) isLevel() bool {
	rise, compiling := w.lastThird()
	return rise < levelRise && compiling < levelCompiling
}

// isOver reports whether a warm-up with that least length ends now. filled is its share of the disk's free space.
func (w warmth) isOver(least time.Duration, filled float64) bool {
	if len(w.passes) < leastPasses {
		return false
	}
	return w.took >= least && w.isLevel() || w.took >= mostWarmUps*least || filled > 1.0/3
}

func (w warmth) String() string {
	rise, compiling := w.lastThird()
	text := fmt.Sprintf("Kafka has warmed up for %v on %v partitions. In the last third, its rate changed by %+.0f %%, "+
		"and its compilers took %.2f cores.", w.took.Round(time.Second), w.partitions, 100*(rise-1), compiling)
	if !w.isLevel() {
		text += " **It is not level: raise -warm-up, or free more space in -dir.**"
	}
	return text
}

// warm gives an entrant turns until its rate stops rising. The first appends to a partition make its files, so each must
// also have had a few.
func (p plan) warm(ctx context.Context, c *contest, e *entrant) error {
	var before float64
	for range mostWarmUps {
		t, err := e.play(ctx, c.traffic, p.period)
		used := e.clients.records.Load() >= leastRecords*int64(e.topic.partitions)
		if err != nil || used && t.rate() < levelRise*before {
			return err
		}
		before = t.rate()
	}
	return nil
}

// warmApache gives Apache Kafka the load of the contest until its rate is level. Its files are in dir.
func (p plan) warmApache(ctx context.Context, c *contest, dir string) error {
	began := time.Now()
	course := warmth{partitions: p.partitions}
	var freeAtFirst int64
	for {
		space, err := vfs.SpaceOf(vfs.OS(), dir)
		freeAtFirst = cmp.Or(freeAtFirst, space.Free)
		if err != nil || course.isOver(p.warmUp, 1-float64(space.Free)/float64(freeAtFirst)) {
			c.warmths = append(c.warmths, course)
			return err
		}
		next, err := p.makePass(ctx, c)
		if err != nil {
			return err
		}
		course.passes = append(course.passes, next)
		course.took = time.Since(began)
	}
}

// renewLargeTopic replaces a topic that the warm-up has filled, since the rounds need the space.
func (e *entrant) renewLargeTopic(ctx context.Context, l traffic) error {
	const large = 400 << 20 // bytes, with the replicas
	old := e.topic
	if e.clients.bytes.Load()*int64(len(old.group)) < large {
		return nil
	}
	e.clients.disconnect()
	if _, err := kadm.NewClient(old.client).DeleteTopic(ctx, old.topic); err != nil {
		return err
	}
	fresh, err := createWide(ctx, old.group, old.topic+"-again", old.partitions, nil)
	if err != nil {
		return err
	}
	old.close()
	e.topic = fresh
	e.clients, err = l.connect(ctx, fresh)
	return errors.Join(err, fresh.check(ctx, 0))
}

func (p plan) makePass(ctx context.Context, c *contest) (pass, error) {
	brokers := c.find(apache, p.partitions[0]).topic.group
	brokers.FavourCompilers()
	began, compiled := time.Now(), brokers.CompilerTime()
	product := 1.0
	for _, n := range p.partitions {
		t, err := c.find(apache, n).play(ctx, c.traffic, p.period)
		if err != nil {
			return pass{}, fmt.Errorf("warm up Kafka, %d partitions: %w", n, brokers.Explain(err))
		}
		product *= t.rate()
	}
	return pass{
		rate:      math.Pow(product, 1/float64(len(p.partitions))),
		compiling: float64(brokers.CompilerTime()-compiled) / float64(time.Since(began)),
	}, nil
}
