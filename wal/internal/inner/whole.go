package inner

import (
	"slices"
	"sync"
)

// wholeness is what the owner has told the log about its state, so that no checkpoint has only a part of it.
type wholeness struct {
	mu        sync.Mutex
	metas     func() [][]byte // see ShowMetas; may be nil
	completed []string        // the directories of CopiesRest
}

// ShowMetas tells the log how to get the metas of the logs that its owner keeps in it. They say what lies outside of the log.
func (l *Log) ShowMetas(metas func() [][]byte) {
	l.whole.mu.Lock()
	defer l.whole.mu.Unlock()
	l.whole.metas = metas
}

// ShownMetas returns those metas. ok is false if the owner has not called ShowMetas.
func (l *Log) ShownMetas() (metas [][]byte, ok bool) {
	l.whole.mu.Lock()
	get := l.whole.metas
	l.whole.mu.Unlock()
	if get == nil {
		return nil, false
	}
	return get(), true
}

// CopiesRest implements owner.CopiesRest.
func (l *Log) CopiesRest(dir string) (end func()) {
	w := &l.whole
	w.mu.Lock()
	defer w.mu.Unlock()
	w.completed = append(w.completed, dir)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		at := slices.Index(w.completed, dir)
		w.completed = slices.Delete(w.completed, at, at+1)
	}
}

// IsRestCopied reports whether the promise of CopiesRest holds for dir, in the same spelling.
func (l *Log) IsRestCopied(dir string) bool {
	l.whole.mu.Lock()
	defer l.whole.mu.Unlock()
	return slices.Contains(l.whole.completed, dir)
}
