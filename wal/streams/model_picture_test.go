package streams_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the model of a set, and random requests. TestModel and the test with SIGKILL use it.

// picture is all that a caller can see of a set. It never changes.
type picture map[string]content

type content struct {
	first   wal.LSN
	meta    string
	records []string
}

func (c content) next() wal.LSN { return c.first + wal.LSN(len(c.records)) }

func (p picture) equal(q picture) bool {
	return maps.EqualFunc(p, q, func(a, b content) bool {
		return a.first == b.first && a.meta == b.meta && slices.Equal(a.records, b.records)
	})
}

func (p picture) String() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		c := p[name]
		all = append(all, fmt.Sprintf("%s[%s] %d: %s", name, brief(c.meta), c.first, brief(c.records...)))
	}
	return strings.Join(all, "; ")
}

// brief shows the size of records in place of their filling.
func brief(records ...string) string {
	var all []string
	for _, r := range records {
		all = append(all, fmt.Sprint(strings.TrimRight(r, "."), "/", len(r)))
	}
	return strings.Join(all, " ")
}

// pictureOf reads all of a set that is at rest.
func pictureOf(set *streams.Set) (picture, error) {
	p := picture{}
	for _, st := range set.Streams() {
		first, last := st.Bounds()
		c := content{first: first, meta: string(st.Meta())}
		var data []byte
		for lsn := first; lsn <= last; lsn++ {
			var err error
			if data, err = st.Read(lsn, data[:0]); err != nil {
				return nil, err
			}
			c.records = append(c.records, string(data))
		}
		p[st.Name()] = c
	}
	return p, nil
}

// edit is what a request does to one stream. An LSN of 0 means that it does not do that.
type edit struct {
	name    string
	create  wal.LSN  // the first LSN
	reset   wal.LSN  // the next LSN
	back    wal.LSN  // the next LSN
	want    wal.LSN  // of the first record
	metas   []string // none or one
	records []string
	front   wal.LSN
	deletes bool

	got wal.LSN // of the first record, as the set has answered
}

func (e edit) String() string {
	text := e.name
	for i, lsn := range []wal.LSN{e.create, e.reset, e.back, e.want, e.front, e.got} {
		if lsn != 0 {
			text += fmt.Sprint(" ", []string{"create", "reset", "back", "want", "front", "got"}[i], "=", lsn)
		}
	}
	if e.deletes {
		text += " delete"
	}
	return fmt.Sprintf("{%s [%s] %s}", text, brief(e.metas...), brief(e.records...))
}

// after returns p after the edits, or nil if a set must refuse them or give other LSNs.
func (p picture) after(edits []edit) picture {
	p = maps.Clone(p)
	for _, e := range edits {
		c, exists := p[e.name]
		if exists == (e.create != 0) {
			return nil
		}
		switch c.first += e.create; {
		case e.reset != 0:
			c.first, c.records = e.reset, nil
		case e.back != 0 && e.back < c.first:
			return nil
		case e.back != 0:
			c.records = c.records[:min(e.back, c.next())-c.first]
		}
		if e.want != 0 && e.want != c.next() || e.got != 0 && e.got != c.next() {
			return nil
		}
		if len(e.metas) > 0 {
			c.meta = e.metas[0]
		}
		if c.records = slices.Concat(c.records, e.records); e.front > c.next() {
			return nil
		}
		if e.front > c.first {
			c.first, c.records = e.front, c.records[e.front-c.first:]
		}
		if p[e.name] = c; e.deletes {
			delete(p, e.name)
		}
	}
	return p
}

// request is a call that changes streams.
type request struct {
	method string
	edits  []edit
}

func (q request) isAsync() bool {
	return strings.HasSuffix(q.method, "Async") || q.method == "AppendAt"
}

// author draws requests. No two of its records or metas are equal, except for empty ones.
type author struct {
	*rand.Rand
	names    []string // the later ones are seldom changed, so the set must move their records
	metaSize int      // bytes, at most
	tag      string   // begins each record
	made     int      // records
}

var methods = strings.Fields(`Append Append Append AppendAsync AppendAsync AppendAt SetMeta TruncateFront TruncateFront
	TruncateBack Reset Delete AppendBatch AppendBatch AppendBatch AppendBatchAsync AppendBatchAsync AppendBatchAsync`)

func (a *author) oneIn(n int) bool { return a.IntN(n) == 0 }

func (a *author) name() string { return a.names[a.IntN(1+a.IntN(len(a.names)))] }

func (a *author) data(most int) string {
	if a.made++; a.oneIn(20) {
		return ""
	}
	return a.tag + strconv.Itoa(a.made) + strings.Repeat(".", a.IntN(most))
}

func (a *author) record() string {
	if a.oneIn(40) {
		return a.data(6000)
	}
	return a.data(700)
}

// within returns an LSN of c, or its next one. Sometimes it misses by one.
func (a *author) within(c content) wal.LSN {
	lsn := c.first + wal.LSN(a.IntN(len(c.records)+1))
	if a.oneIn(10) {
		lsn += wal.LSN(a.IntN(3)) - 1
	}
	return max(lsn, 1)
}

// start returns a first LSN. The low ones use the LSNs of dropped records again.
func (a *author) start() wal.LSN { return []wal.LSN{1, 1, 2, 5, 1 << 40}[a.IntN(5)] }

// draw returns a request. Most of them fit p.
func (a *author) draw(p picture) request {
	method, e := methods[a.IntN(len(methods))], edit{name: a.name()}
	c, exists := p[e.name]
	switch {
	case strings.HasPrefix(method, "AppendBatch"):
		return request{method, a.batch(p)}
	case exists == a.oneIn(30):
		method, e.create = "Create", a.start()
	case method == "SetMeta":
		e.metas = []string{a.data(a.metaSize)}
	case method == "TruncateFront":
		e.front = a.within(c)
	case method == "TruncateBack":
		e.back = a.within(c)
	case method == "Reset":
		e.reset = a.start()
	case method == "Delete":
		e.deletes = true
	case method == "AppendAt":
		e.want = a.within(content{first: c.next()})
		fallthrough
	default:
		e.records = []string{a.record()}
	}
	return request{method, []edit{e}}
}

func (a *author) batch(p picture) (edits []edit) {
	for range 1 + a.IntN(4) {
		e := edit{name: a.name(), deletes: a.oneIn(15)}
		if slices.ContainsFunc(edits, func(other edit) bool { return other.name == e.name }) {
			continue
		}
		c, exists := p[e.name]
		switch {
		case !exists:
			e.create = a.start()
		case a.oneIn(15):
			e.reset = a.start()
		case a.oneIn(3):
			e.back = a.within(c)
		case a.oneIn(3):
			e.want = a.within(content{first: c.next()})
		case a.oneIn(2):
			e.front = a.within(c)
		}
		if a.oneIn(4) {
			e.metas = []string{a.data(a.metaSize)}
		}
		for range a.IntN(4) {
			e.records = append(e.records, a.record())
		}
		edits = append(edits, e)
	}
	return edits
}

// client sends requests to a set.
type client struct {
	set     *streams.Set
	handles map[string]*streams.Stream // the newest of each name, deleted or not
}

// knows reports whether c has a handle for each stream that q needs.
func (c *client) knows(q request) bool {
	for _, e := range q.edits {
		if st, err := c.set.Stream(e.name); err == nil {
			c.handles[e.name] = st
		}
		if e.create == 0 && c.handles[e.name] == nil {
			return false
		}
	}
	return true
}

// send makes the call, and notes the LSNs that it returns in q.
func (c *client) send(q request) (p streams.Pending, err error) {
	e := &q.edits[0]
	switch st := c.handles[e.name]; q.method {
	case "Create":
		_, err = c.set.Create(e.name, e.create)
	case "Append":
		p.First, err = st.Append([]byte(e.records[0]))
	case "AppendAsync":
		p, err = st.AppendAsync([]byte(e.records[0]))
	case "AppendAt":
		p, err = st.AppendAt(e.want, []byte(e.records[0]))
	case "SetMeta":
		err = st.SetMeta([]byte(e.metas[0]))
	case "TruncateFront":
		err = st.TruncateFront(e.front)
	case "TruncateBack":
		err = st.TruncateBack(e.back - 1)
	case "Reset":
		err = st.Reset(e.reset)
	case "Delete":
		err = st.Delete()
	default:
		return c.sendBatch(q)
	}
	e.got = p.First
	return p, err
}

func (c *client) sendBatch(q request) (p streams.Pending, err error) {
	var b streams.Batch
	var parts []*streams.Part
	for _, e := range q.edits {
		parts = append(parts, c.addPart(&b, e))
	}
	if q.isAsync() {
		p, err = c.set.AppendBatchAsync(&b)
	} else {
		err = c.set.AppendBatch(&b)
	}
	for i := 0; err == nil && i < len(parts); i++ {
		q.edits[i].got = parts[i].First()
	}
	return p, err
}

func (c *client) addPart(b *streams.Batch, e edit) (part *streams.Part) {
	if e.create != 0 {
		part = b.Create(e.name, e.create)
	} else {
		part = b.Stream(c.handles[e.name])
	}
	if e.reset != 0 {
		part.TruncateAll(e.reset)
	}
	if e.back != 0 {
		part.TruncateBack(e.back - 1)
	}
	for _, meta := range e.metas {
		part.SetMeta([]byte(meta))
	}
	for _, r := range e.records {
		part.Add([]byte(r))
	}
	if e.deletes {
		part.Delete()
	}
	part.SetFirst(e.want)
	part.TruncateFront(e.front)
	return part
}
