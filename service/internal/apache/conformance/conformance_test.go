// Package conformance sends the same generated requests to Tidemark and to Apache Kafka, and compares
// the answers. accepted_test.go lists the differences that may remain.
//
// A run has episodes, and several of them run at a time. Each has its own topics, groups and
// connections. Its requests depend only on the seed and its number, so it can be repeated alone.
// This runs only the episodes about transactions:
//
//	TEST_SCALE=long service/internal/apache/run.sh -run 'AnswersEqualKafkas/^2...$' -timeout 0 -v
package conformance

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/scale"
)

// These are variables of the environment, since run.sh passes a flag to other packages too.
var (
	seed = setting("CONFORMANCE_SEED", 1)
	only = setting("CONFORMANCE_EPISODE", -1) // run only this episode, and show all its requests
)

func setting(name string, standard int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), fmt.Sprint(standard)))
	if err != nil {
		panic(name + ": " + err.Error())
	}
	return n
}

const (
	episodeLength      = 400  // requests
	lanes              = 8    // episodes at a time
	firstModern        = 1000 // the episodes from this number on are about modern groups
	firstTransactional = 2000 // and from this one on, about transactions
	firstWorn          = 3000 // these begin with a producer that runs out of epochs, which takes 32,767 requests
)

const playedEpisode = "episode" // an event of the statistics

// generator sends a request of its API in the version v, and any others that must go with it.
type generator struct {
	weight int
	send   func(e *episode, v int16)
}

var generators = map[kmsg.Key]generator{}

// run is what the episodes share.
type run struct {
	kafka, tidemark *endpoint
	marker          *marker
	versions        map[kmsg.Key]kmsg.ApiVersionsResponseApiKey // as Tidemark lists them
	deck            []kmsg.Key                                  // each API as often as its weight
	modernDeck      []kmsg.Key
	transactionDeck []kmsg.Key

	mu       sync.Mutex
	requests int
	seen     map[string]int // how often a version, a success, an accepted difference or a failure has come up
}

func TestAnswersEqualKafkas(t *testing.T) {
	r := &run{kafka: startKafka(t), tidemark: startTidemark(t), versions: map[kmsg.Key]kmsg.ApiVersionsResponseApiKey{}, seen: map[string]int{}}
	r.marker = newMarker(t, r.kafka.plain)
	for _, api := range ask[*kmsg.ApiVersionsResponse](t, dial(t, r.tidemark.plain), &kmsg.ApiVersionsRequest{}).ApiKeys {
		key := kmsg.Key(api.ApiKey)
		require.NotZero(t, generators[key].weight+modernGenerators[key].weight+transactionGenerators[key].weight, "%s has no generator", key.Name())
		r.versions[key] = api
		r.deck = append(r.deck, slices.Repeat([]kmsg.Key{key}, generators[key].weight)...)
		r.modernDeck = append(r.modernDeck, slices.Repeat([]kmsg.Key{key}, modernGenerators[key].weight)...)
		r.transactionDeck = append(r.transactionDeck, slices.Repeat([]kmsg.Key{key}, transactionGenerators[key].weight)...)
	}
	if only >= 0 {
		r.play(t, only)
		return
	}
	var episodes errgroup.Group
	episodes.SetLimit(lanes)
	planned := 0
	start := func(n int) {
		planned++
		episodes.Go(func() error {
			t.Run(fmt.Sprint(n), func(t *testing.T) { r.play(t, n) })
			return nil
		})
	}
	worn := scale.Pick(t, 0, 0, 0, len(wearings))
	for n := range worn { // they take longest
		start(firstWorn + n)
	}
	for n := range scale.Pick(t, 16, 16, 16, 100_000/episodeLength) {
		start(n)
	}
	for n := range scale.Pick(t, 8, 8, 8, 24_000/episodeLength) {
		start(firstModern + n)
	}
	for n := range scale.Pick(t, 12, 12, 12, 104_000/episodeLength) {
		start(firstTransactional + n)
	}
	episodes.Wait()

	for _, a := range accepted {
		t.Logf("%6d accepted: %s", r.seen[a.pattern], a.why)
	}
	if r.seen[playedEpisode] == planned { // otherwise -run has chosen some of them
		r.checkCoverage(t, worn)
	}
	t.Logf("seed %d: compared the answers to %d requests of %d APIs", seed, r.requests, len(r.versions))
	t.Logf("%d of them were for modern groups, and %d of those succeeded", r.seen[modernRequest], r.seen[modernSuccess])
	for _, key := range slices.Sorted(maps.Keys(modernGenerators)) {
		if n := r.seen[modernRequest+key.Name()]; n > 0 {
			t.Logf("%6d %s, %d succeeded", n, key.Name(), r.seen[modernSuccess+key.Name()])
		}
	}
	t.Logf("%d were in episodes about transactions, and %d of those succeeded", r.seen[transactionRequest], r.seen[transactionSuccess])
	for _, key := range slices.Sorted(maps.Keys(r.versions)) {
		if n := r.seen[transactionRequest+key.Name()]; n > 0 {
			t.Logf("%6d %s, %d succeeded", n, key.Name(), r.seen[transactionSuccess+key.Name()])
		}
	}
}

// checkCoverage fails unless the episodes have reached each version, a success of each API, and each accepted difference.
func (r *run) checkCoverage(t *testing.T, worn int) {
	for _, key := range slices.Sorted(maps.Keys(r.versions)) {
		for v := r.versions[key].MinVersion; v <= r.versions[key].MaxVersion; v++ {
			if r.seen[fmt.Sprint(key.Name(), " v", v)] == 0 {
				t.Errorf("no request was %s v%d", key.Name(), v)
			}
		}
		if r.seen[key.Name()] == 0 && !slices.Contains(neverSucceed, key) {
			t.Errorf("%s has never succeeded", key.Name())
		}
	}
	if r.seen[wornOut] != worn {
		t.Errorf("%d producers have run out of epochs, want %d", r.seen[wornOut], worn)
	}
	for _, a := range accepted {
		if r.seen[a.pattern] == 0 && scale.Of(t) == scale.Long {
			t.Errorf("this accepted difference has never applied: %s", a.pattern)
		}
	}
}

// count counts an event, and reports whether it is the first of its kind.
func (r *run) count(event string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen[event]++
	return r.seen[event] == 1
}

// episode is a sequence of requests. Once the states of the two servers differ, it goes on in a new
// scene, which has new names.
type episode struct {
	*run
	*rand.Rand
	t            *testing.T
	number, sent int
	scene
}

// scene is what the generators know about the state of the servers.
type scene struct {
	prefix string // of all its names
	sides  [2]*side
	calm   bool     // the generators make no mistakes
	traits []string // of the next request; accepted differences may depend on them

	topics    map[string]kmsg.MetadataResponseTopic
	deleted   map[string][16]byte // the last id of each topic that was deleted
	ends      map[partition]int64
	history   map[string]bool // traits that hold for all later reads
	producers []int64
	sequences map[stream]sequence
	refused   map[stream]bool
	session   session
	joins     map[string]*kmsg.JoinGroupRequest // the last one of each member
	groups    map[string]*kmsg.JoinGroupResponse

	// Each of these is nil in the other episodes.
	modern       *modernScene
	transactions *transactionScene
}

// diverged is the panic that ends a scene.
type diverged struct{}

func (r *run) play(t *testing.T, number int) {
	r.count(playedEpisode)
	e := &episode{run: r, t: t, Rand: rand.New(rand.NewPCG(uint64(seed), uint64(number))), number: number}
	for n := 0; e.sent < episodeLength; n++ {
		if number >= firstTransactional { // a slow machine may end a scene early, and the next one must stay the same
			e.Rand = rand.New(rand.NewPCG(uint64(seed), uint64(number)<<16+uint64(n)))
		}
		e.playScene(fmt.Sprintf("e%ds%d-", number, n))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests += e.sent
}

func (e *episode) playScene(prefix string) {
	e.scene = scene{
		prefix: prefix, sides: [2]*side{newSide(e.t, e.kafka, prefix), newSide(e.t, e.tidemark, prefix)}, producers: []int64{7, 8},
		history: map[string]bool{}, deleted: map[string][16]byte{}, ends: map[partition]int64{}, sequences: map[stream]sequence{}, refused: map[stream]bool{},
		joins: map[string]*kmsg.JoinGroupRequest{}, groups: map[string]*kmsg.JoinGroupResponse{},
	}
	defer func() {
		if p := recover(); p != nil && p != (diverged{}) {
			panic(p)
		}
		e.sides[0].clean()
		e.sides[1].clean()
	}()
	e.calm = true
	if e.number >= firstTransactional {
		e.playTransactions()
		return
	} else if e.number >= firstModern {
		e.playModern()
		return
	}
	e.create(e.version(kmsg.CreateTopics), e.newTopic(prefix+"a"), e.newTopic(prefix+pick(e, "b", stamped, wild)))
	for e.sent < episodeLength {
		key := pick(e, e.deck...)
		e.calm, e.traits = e.IntN(2) == 0, nil
		generators[key].send(e, e.version(key))
	}
}

// version returns a version that Tidemark serves. It prefers the newest.
func (e *episode) version(key kmsg.Key) int16 {
	api := e.versions[key]
	return min(api.MaxVersion, api.MinVersion+int16(e.IntN(int(api.MaxVersion-api.MinVersion+2))))
}

// exchange is a request on its way to both servers.
type exchange struct {
	request kmsg.Request
	traits  []string
	answers [2]chan kmsg.Response // nil is a closed connection

	hindsight func() // may add traits once both servers have answered
}

// begin sends a request on the connections with that name.
func (e *episode) begin(conn string, req kmsg.Request) *exchange {
	x := &exchange{request: req, traits: e.traits}
	e.traits = nil
	cut := 0
	if conn == "main" && e.odd(150) {
		cut, x.traits = 1+e.IntN(4), append(x.traits, "cut")
	}
	for i, s := range e.sides {
		x.answers[i] = s.send(conn, req, cut)
	}
	return x
}

// finish compares the answers. It returns Kafka's, or an empty one for a closed connection.
func (e *episode) finish(x *exchange) kmsg.Response {
	req, key := x.request, kmsg.Key(x.request.Key())
	kafka, ours := e.sides[0].receive(x.answers[0]), e.sides[1].receive(x.answers[1])
	theirTree, ourTree := e.sides[0].describe(kafka), e.sides[1].describe(ours)
	title := fmt.Sprint(key.Name(), " v", req.GetVersion())
	report := func() string {
		return fmt.Sprintf("request:  %s %v %v\nKafka:    %v\nTidemark: %v", title, x.traits, e.sides[0].describe(req), theirTree, ourTree)
	}
	if key == kmsg.Metadata && strings.Contains(theirTree.String(), kerr.UnknownServerError.Message) {
		x.traits = append(x.traits, "crash")
	}
	if x.hindsight != nil {
		x.hindsight()
	}
	if s := e.transactions; s != nil && !s.deadline.IsZero() && time.Now().After(s.deadline) {
		panic(diverged{})
	}
	e.sent++
	if only >= 0 {
		e.t.Log("\n" + report())
	}
	e.count(title)
	succeeded := ours != nil && !ourTree.failed() && !slices.Contains(x.traits, "none")
	if succeeded {
		e.count(key.Name())
	}
	e.countModern(key, succeeded)
	e.countTransactions(key, succeeded)
	apart := false
	for _, d := range compare("", theirTree, ourTree) {
		line := strings.ReplaceAll(fmt.Sprintf("%s %v %s: %s | %s", title, x.traits, d.path, d.kafka, d.ours), e.prefix, "")
		a := acceptance(key.Name(), strings.TrimPrefix(line, key.Name()+" "))
		if a != nil {
			e.count(a.pattern)
		} else if e.count(fmt.Sprintf("%s %s", key.Name(), d.kind())) {
			e.t.Errorf("seed %d, episode %d, request %d:\n%s\n%s\nrepeat: CONFORMANCE_SEED=%[1]d CONFORMANCE_EPISODE=%[2]d service/internal/apache/run.sh -run AnswersEqualKafkas",
				seed, e.number, e.sent, line, report())
		}
		apart = apart || d.changesState(req) || e.number >= firstModern && (a == nil || lasting.MatchString(line))
	}
	if apart || hiddenChange.MatchString(fmt.Sprint(title, x.traits)) {
		panic(diverged{})
	} else if kafka == nil {
		return req.ResponseKind()
	}
	return kafka
}

// hiddenChange matches the requests that may leave different states although their error codes agree.
var hiddenChange = regexp.MustCompile(`^(Produce|Fetch|DeleteRecords|DeleteTopics) .*twice|resubscribed|brief`)

func (e *episode) send(req kmsg.Request) kmsg.Response { return e.finish(e.begin("main", req)) }

// trait notes a property of the next request.
func (e *episode) trait(name string) {
	if !slices.Contains(e.traits, name) {
		e.traits = append(e.traits, name)
	}
}

// recall gives the next request the traits of the scene.
func (e *episode) recall() { e.traits = append(e.traits, slices.Sorted(maps.Keys(e.history))...) }

// odd reports true once in n times, unless the request is to be free of mistakes.
func (e *episode) odd(n int) bool { return !e.calm && e.IntN(n) == 0 }

func (e *episode) coin() bool { return e.IntN(2) == 0 }

func pick[T any](e *episode, from ...T) T { return from[e.IntN(len(from))] }

// mostly returns the usual value, and sometimes one of the others.
func mostly[T any](e *episode, usual T, others ...T) T {
	if e.odd(6) {
		return pick(e, others...)
	}
	return usual
}

// some returns a list for a request: mostly of one or two different elements, but also of none, or
// with a repetition.
func some[T any](e *episode, element func() T) []T {
	list, n := []T{}, mostly(e, 1+e.IntN(2), 0, 3, 3, 3, 3)
	if n == 0 {
		e.trait("none")
	}
	for range n {
		next := element()
		if !slices.ContainsFunc(list, func(other T) bool { return label(reflect.ValueOf(other)) == label(reflect.ValueOf(next)) }) {
			list = append(list, next)
		} else if e.odd(12) {
			e.trait("twice")
			list = append(list, next)
		}
	}
	return list
}

// orAll is like some, but it may return null, which stands for all.
func orAll[T any](e *episode, element func() T) []T {
	if e.IntN(5) == 0 {
		return nil
	}
	return some(e, element)
}
