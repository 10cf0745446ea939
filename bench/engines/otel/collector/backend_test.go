package collector

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A backend receives what the collector exports, and compares it with what the collector has acknowledged.
// While it is down, it cuts each connection. While it is up, it is slow.
type backend struct {
	up      atomic.Bool
	metrics atomic.Pointer[string] // the collector's last export of them

	mu           sync.Mutex
	acknowledged map[string]bool
	arrived      map[string]bool
	counts       counts
}

// counts are numbers of spans, or of lines. A missing one was acknowledged, and has not arrived.
type counts struct{ acknowledged, arrived, repeated, missing int }

// Each span and each line has a unique label, which protobuf stores as it is.
const labelFormat = "label-%09d"

var labels = regexp.MustCompile(`label-\d{9}`)

func (b *backend) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if r.URL.Path == "/v1/metrics" {
		b.metrics.Store(new(string(body)))
		return
	}
	if err != nil || !b.up.Load() {
		panic(http.ErrAbortHandler)
	}
	select {
	case <-time.After(100 * time.Millisecond):
		b.arrive(string(body))
	case <-r.Context().Done(): // the collector is dead, and must send this again
	}
}

func (b *backend) metricsHave(texts ...string) bool {
	metrics := b.metrics.Load()
	return metrics != nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(*metrics, text) })
}

func (b *backend) arrive(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, label := range labels.FindAllString(text, -1) {
		if b.arrived[label] {
			b.counts.repeated++
			continue
		}
		b.arrived[label] = true
		b.counts.arrived++
		if b.acknowledged[label] {
			b.counts.missing--
		}
	}
}

// expect notes that the labels in the text must arrive.
func (b *backend) expect(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, label := range labels.FindAllString(text, -1) {
		b.acknowledged[label] = true
		b.counts.acknowledged++
		if !b.arrived[label] {
			b.counts.missing++
		}
	}
}

func (b *backend) count() counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts
}
