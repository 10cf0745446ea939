package raft

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	etcd "go.etcd.io/raft/v3"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
)

// maxBytesInLine bounds the records that wait in memory for files. A member that was down may lack those of thousands of groups.
const maxBytesInLine = 64 << 20

// Fileless lets a group run without files until its first record. The caller stores the state of the
// group meanwhile, beside those of others. The group then gets its files in three steps:
//
//  1. It creates its write-ahead log.
//  2. It copies the state there, in one write.
//  3. The caller drops the state.
//
// The group saves nothing else from the first step to the last. If a crash comes between them, the next Open
// finishes the steps. So the two copies never differ, and lost files cannot bring back an older vote.
type Fileless struct {
	State []byte // of the last Save; nil for a new group
	Begun bool   // the directory shows that step 1 has begun

	Save    func(state []byte) error // replaces the state, durably; nil drops it
	Prepare func() error             // comes before step 1, unless Begun is set
	Made    func(*wal.Log)           // comes after step 3, unless Begun is set. No record is stored before it returns

	// The groups share these semaphores. The steps need a turn. A follower first needs a place in the lobby, which is
	// a little larger. So the client of a leader never waits for thousands of followers that lag.
	Turns, Lobby chan struct{}
}

// filelessWriter does the writes of a group until it has files. One goroutine at a time works on its queue, in order.
type filelessWriter struct {
	// These never change.
	Fileless
	group   *Group
	dir     string
	options etcdraft.Options
	closing chan struct{}

	durable    atomic.Pointer[bareState]
	awaitsTurn atomic.Bool
	skipsLobby atomic.Bool

	statesSeen uint64 // Loop.statesSaved at the last tick; only the loop uses it

	mu struct {
		sync.Mutex
		queue   []*request // not done, oldest first. A goroutine works on it unless it is empty
		newest  *request   // also once it is done; may be nil
		refusal error      // after a failed write, and after close
	}
}

// request is an update in the queue of a filelessWriter.
type request struct {
	etcdraft.Update
	wantsFiles bool

	done chan struct{}
	err  error // is set before done is closed
}

func (r *request) Done() <-chan struct{} { return r.done }

func (r *request) Wait(ctx context.Context) error {
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *request) end(err error) {
	r.Update = etcdraft.Update{} // it may have large records
	r.err = err
	close(r.done)
}

func (r *request) isEmpty() bool {
	return !r.wantsFiles && etcd.IsEmptyHardState(r.HardState) && len(r.Entries) == 0 && r.Snapshot == nil && r.AppState == nil
}

// OpenFileless is Open for a group that has no files yet.
func (l *Loop) OpenFileless(c Config, dir string, options etcdraft.Options, f Fileless) (*Group, error) {
	state, err := decodeBare(f.State)
	if err != nil {
		return nil, err
	}
	g := l.newGroup(c, &options)
	w := &filelessWriter{Fileless: f, group: g, dir: dir, options: options, closing: make(chan struct{})}
	w.durable.Store(state)
	if !f.Begun {
		g.storage.fileless = w
		return g.finishOpen()
	}
	files, err := w.moveToFiles()
	if err != nil {
		return nil, err
	}
	g.storage.files.Store(files)
	return g.finishOpen()
}

// MakeFiles returns once the group has files.
func (g *Group) MakeFiles(ctx context.Context) error {
	if g.storage.hasFiles() {
		return nil
	}
	p, err := g.storage.fileless.submit(&request{wantsFiles: true})
	if err != nil {
		return err
	}
	return p.Wait(ctx)
}

// ExpectRecords begins to make the files of a fileless leader. It first waits until a turn is free.
// Otherwise one request could wake thousands of groups, whose ticks would slow down that work.
func (g *Group) ExpectRecords() {
	if g.storage.hasFiles() {
		return
	}
	w := g.storage.fileless
	w.skipsLobby.Store(true)
	w.inTurn(func() error { // an error also fails the write of the records
		_, err := w.submit(&request{wantsFiles: true})
		return err
	})
}

// tickFileless keeps a wait for other groups from looking like a slow disk. The groups that have the turns notice one.
// The calls of Save form a line too, so their time counts only while none of them ends.
func (g *Group) tickFileless() {
	if g.storage.hasFiles() {
		return
	}
	w := g.storage.fileless
	saved := g.loop.statesSaved.Load()
	if w.awaitsTurn.Load() || saved != w.statesSeen {
		g.writes.limitAge(0, g.clock.now)
	}
	w.statesSeen = saved
}

// isBusyWithFiles reports whether several groups are getting their files. All writes are slow then. The other
// members have the same work, so another leader would not help.
func (l *Loop) isBusyWithFiles() bool { return l.inLineForFiles.Load() > 1 }

func (w *filelessWriter) submit(r *request) (pending, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch files := w.group.storage.files.Load(); {
	case files != nil:
		return files.SaveAsync(r.Update)
	case w.mu.refusal != nil:
		return nil, w.mu.refusal
	case r.isEmpty() && w.mu.newest != nil:
		return w.mu.newest, nil
	}
	r.done = make(chan struct{})
	w.mu.newest = r
	if r.isEmpty() {
		r.end(nil)
		return r, nil
	}
	w.mu.queue = append(w.mu.queue, r)
	w.group.loop.bytesInLine.Add(payloadBytes(r.Entries))
	if len(w.mu.queue) == 1 {
		w.options.Go(w.writeAll)
	}
	return r, nil
}

// wait returns once all present requests are done.
func (w *filelessWriter) wait() error {
	w.mu.Lock()
	newest := w.mu.newest
	w.mu.Unlock()
	if newest == nil {
		return nil
	}
	return newest.Wait(context.Background())
}

// close ends all writes. It drops those that wait for a turn, as a crash would.
func (w *filelessWriter) close() error {
	w.mu.Lock()
	if w.mu.refusal == nil {
		w.mu.refusal = wal.ErrClosed
		close(w.closing)
	}
	w.mu.Unlock()
	if err := w.wait(); !errors.Is(err, ErrStopped) {
		return err
	}
	return nil
}

func (w *filelessWriter) writeAll() {
	for more := true; more; {
		more = w.writeNext()
		w.group.loop.schedule(w.group)
	}
}

// writeNext finishes at least one request, and reports whether others are left.
func (w *filelessWriter) writeNext() (more bool) {
	state, n := w.joinRequests()
	if n == 0 {
		if err := w.makeFiles(); err != nil {
			w.fail(err)
		}
		return false
	}
	if err := w.persist(func() error { return w.Save(state.encode()) }); err != nil {
		w.fail(err)
		return false
	}
	w.durable.Store(state)
	w.group.loop.statesSaved.Add(1)

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.take(n) {
		r.end(nil)
	}
	return len(w.mu.queue) > 0
}

// joinRequests returns the state after the n oldest requests, which need no files.
func (w *filelessWriter) joinRequests() (state *bareState, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	state = w.durable.Load()
	for _, r := range w.mu.queue {
		next := state.after(r.Update)
		if next == nil || r.wantsFiles {
			break
		}
		state = next
		n++
	}
	return state, n
}

// fail ends all requests, and refuses later ones.
func (w *filelessWriter) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.refusal = err
	for _, r := range w.take(len(w.mu.queue)) {
		r.end(err)
	}
}

// take removes the n oldest requests. They leave the queue in no other way, which keeps bytesInLine exact. Requires mu.
func (w *filelessWriter) take(n int) []*request {
	taken := w.mu.queue[:n]
	w.mu.queue = append([]*request(nil), w.mu.queue[n:]...)
	for _, r := range taken {
		w.group.loop.bytesInLine.Add(-payloadBytes(r.Entries))
	}
	return taken
}

// persist repeats a write that lacks space or descriptors.
func (w *filelessWriter) persist(write func() error) error {
	defer w.group.stall.cause.Store(nil)
	for attempts := 1; ; attempts++ {
		if err := write(); err == nil || !w.options.Retry(err, attempts) {
			return err
		}
	}
}

func (w *filelessWriter) inTurn(work func() error) error {
	w.group.loop.inLineForFiles.Add(1)
	defer w.group.loop.inLineForFiles.Add(-1)
	if w.skipsLobby.Load() {
		return w.holding(w.Turns, work)
	}
	return w.holding(w.Lobby, func() error { return w.holding(w.Turns, work) })
}

func (w *filelessWriter) holding(semaphore chan struct{}, work func() error) error {
	select {
	case semaphore <- struct{}{}:
	case <-w.closing:
		return ErrStopped
	}
	defer func() { <-semaphore }()
	return work()
}

// makeFiles gives a running group its files, and passes the queue on to them.
func (w *filelessWriter) makeFiles() error {
	var files *etcdraft.Storage
	err := w.persist(func() error {
		w.awaitsTurn.Store(true)
		return w.inTurn(func() error {
			w.awaitsTurn.Store(false)
			err := w.Prepare()
			if err == nil {
				files, err = w.moveToFiles()
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	w.Made(files.Log())
	w.passQueueTo(files)
	return nil
}

// moveToFiles takes the three steps, and can be repeated. Files that have a state keep it, since it is never the older one.
func (w *filelessWriter) moveToFiles() (*etcdraft.Storage, error) {
	var hasMoved atomic.Bool
	options := w.options
	options.Retry = func(err error, attempts int) bool {
		return hasMoved.Load() && w.options.Retry(err, attempts) // no group waits for space in its turn
	}
	files, err := etcdraft.Open(w.dir, &options)
	if err != nil {
		return nil, err
	}
	app, err := files.AppState()
	if err == nil && len(app) == 0 {
		err = files.Save(w.durable.Load().whole())
	}
	if err == nil && !w.Begun {
		err = w.checkCopy(files)
	}
	if err == nil {
		err = w.Save(nil) // the commit point
	}
	if err != nil {
		files.Close()
		return nil, err
	}
	hasMoved.Store(true)
	return files, nil
}

// checkCopy refuses a directory that was put in place while the group ran.
func (w *filelessWriter) checkCopy(files *etcdraft.Storage) error {
	want := w.durable.Load()
	hard, _, hardErr := files.InitialState()
	app, appErr := files.AppState()
	last, lastErr := files.LastIndex()
	if err := cmp.Or(hardErr, appErr, lastErr); err != nil {
		return err
	}
	if !proto.Equal(hard, want.whole().HardState) || !bytes.Equal(app, want.app) || last != want.last() {
		return fmt.Errorf("%w: %s has the files of another replica, want none", wal.ErrCorrupt, w.dir)
	}
	return nil
}

// passQueueTo returns once the files have finished all requests. Later updates go straight to them.
func (w *filelessWriter) passQueueTo(files *etcdraft.Storage) {
	w.mu.Lock()
	queue := w.take(len(w.mu.queue))
	saves := make([]etcdraft.Pending, len(queue))
	for i, r := range queue {
		saves[i], _ = files.SaveAsync(r.Update) // Wait has the error too
	}
	w.group.storage.files.Store(files) // last, so that no update overtakes the queue
	w.mu.Unlock()

	var err error
	for i, r := range queue {
		err = cmp.Or(err, saves[i].Wait(context.Background()))
		r.end(err)
		w.group.loop.schedule(w.group)
	}
}
