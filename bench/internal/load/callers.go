package load

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// callersPrefix begins the name of each workload of [Callers].
const callersPrefix = "callers, "

// Callers returns workloads that append as programs do. They compare a truncated Tidemark with
// rival, which should recycle its files too.
func Callers(rival Target) (list []Workload) {
	targets := []Target{Truncated("tidemark, truncated", wal.Options{}), rival}
	for i := range targets {
		targets[i].OnlyAppends = false // these appends do not measure the disk
	}
	for _, c := range []callers{
		loops(1), loops(8), loops(64),
		loops(1).withContext(), loops(8).withContext(), loops(64).withContext(), loops(256).withContext(),
		occasional(8, 5*time.Millisecond),
		loops(4).working(128 << 10), loops(16).working(32 << 10), loops(64).working(8 << 10),
		loops(32).pausing(time.Millisecond),
		mixedSizes(16),
		behindHTTP(4), behindHTTP(32), behindHTTP(32).withContext(),
		arriving(2_000), arriving(20_000),
	} {
		list = append(list, Workload{Name: callersPrefix + c.name, Run: func(r *Running) (Result, error) { return c.run(*r) },
			For: 400 * time.Millisecond, Targets: targets, Options: Options{SegmentSize: 16 << 20}, StaysOpen: true})
	}
	return list
}

// callers is a way to call a log. run may change its copy of the Running, and so wrap the log.
type callers struct {
	name string
	run  func(r Running) (Result, error)
}

// In loops, n goroutines append, each record durable before the next.
func loops(n int) callers {
	return callers{goroutines(n), func(r Running) (Result, error) { return closedLoop(&r, n, CommonSize, fixed(CommonSize)) }}
}

// mixedSizes is loops with records of 50 to 1,049 bytes. One record in 200 has 256 KiB instead.
func mixedSizes(n int) callers {
	const large = 256 << 10
	draw := func(rng *rand.Rand) int {
		if rng.IntN(200) == 0 {
			return large
		}
		return 50 + rng.IntN(1000)
	}
	return callers{goroutines(n) + ", mixed sizes", func(r Running) (Result, error) { return closedLoop(&r, n, large, draw) }}
}

// occasional is loops with one more goroutine, which pauses before each append.
func occasional(n int, pause time.Duration) callers {
	all := loops(n + 1)
	all.name = goroutines(n)
	return all.doing("and an occasional one", func(client int, _ *rand.Rand) {
		if client == n {
			time.Sleep(pause)
		}
	})
}

// arriving is [OpenLoop] with the same arrivals in each turn. Otherwise chance would decide which
// log gets more records.
func arriving(rate int) callers {
	return callers{fmt.Sprintf("%d a second", rate), func(r Running) (Result, error) {
		r.Seed = 1
		return OpenLoop(rate, CommonSize).Run(&r)
	}}
}

// hash is the work of a caller. A test replaces it.
var hash = sha256.Sum256

// working makes each caller hash a random number of bytes before each append.
func (c callers) working(mean int) callers {
	const most = 1 << 20
	data := make([]byte, most)
	return c.doing("hashing "+bytesOf(mean), func(_ int, rng *rand.Rand) {
		hash(data[:min(most, int(rng.ExpFloat64()*float64(mean)))])
	})
}

// pausing makes each caller sleep for a random time before each append.
func (c callers) pausing(mean time.Duration) callers {
	return c.doing("pausing "+mean.String(), func(_ int, rng *rand.Rand) {
		time.Sleep(time.Duration(rng.ExpFloat64() * float64(mean)))
	})
}

// doing gives the callers something to do before each append.
func (c callers) doing(what string, before func(client int, rng *rand.Rand)) callers {
	return callers{c.name + ", " + what, func(r Running) (Result, error) {
		r.before = before
		return c.run(r)
	}}
}

// withContext makes all callers pass one context that can end, if the log takes a context.
func (c callers) withContext() callers {
	return callers{c.name + ", with a context", func(r Running) (Result, error) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		if log, ok := r.Log.(ContextAppender); ok {
			r.Log = appendingBy{r.Log, func(data []byte) error { return log.AppendContext(ctx, data) }}
		}
		return c.run(r)
	}}
}

// behindHTTP is loops in which each goroutine posts its records to a server in this process. The
// handler appends them. The latency is that of the whole request.
func behindHTTP(n int) callers {
	return callers{goroutines(n) + ", behind HTTP", func(r Running) (Result, error) {
		server := httptest.NewServer(appendHandler(r.Log))
		defer server.Close()
		client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n}}
		defer client.CloseIdleConnections()
		r.Log = appendingBy{r.Log, func(data []byte) error { return post(client, server.URL, data) }}
		return loops(n).run(r)
	}}
}

func appendHandler(l Log) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		data, err := io.ReadAll(req.Body)
		if err == nil {
			err = l.Append(data)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}

func post(client *http.Client, url string, data []byte) error {
	resp, err := client.Post(url, "application/octet-stream", bytes.NewReader(data))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	why, err := io.ReadAll(resp.Body)
	return errors.Join(fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(why)), err)
}

// appendingBy is a log with another Append.
type appendingBy struct {
	Log
	do func(data []byte) error
}

func (a appendingBy) Append(data []byte) error { return a.do(data) }

// callersVerdicts returns the verdict on m, if that is a workload of [Callers]. Only the rate has a goal.
func callersVerdicts(m Measured) []verdict {
	if !strings.HasPrefix(m.Workload, callersPrefix) {
		return nil
	}
	ours, rival := m.Targets[0], m.Targets[1]
	rate := m.relative(ours, rival, Result.Rate)
	p50 := m.relative(ours, rival, func(res Result) float64 { return float64(res.Latency.P50) })
	p99 := m.relative(ours, rival, func(res Result) float64 { return float64(res.Latency.P99) })
	return []verdict{judge(m.Workload, "0.95 of "+rival, rate >= 0.95, "rate %.2f, p50 %.2f, p99 %.2f", rate, p50, p99)}
}
