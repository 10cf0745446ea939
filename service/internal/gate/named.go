package gate

import "sync"

// Named has a Mutex for each name. It keeps nothing for a name that is free. The zero value is ready.
type Named struct {
	mu     sync.Mutex
	byName map[string]*counted
}

type counted struct {
	Mutex
	users int // hold it or wait for it
}

// Lock waits until a name is free, and takes it.
func (n *Named) Lock(name string) {
	n.mu.Lock()
	if n.byName == nil {
		n.byName = map[string]*counted{}
	}
	m := n.byName[name]
	if m == nil {
		m = &counted{Mutex: New()}
		n.byName[name] = m
	}
	m.users++
	n.mu.Unlock()
	m.Lock()
}

// Unlock frees a name.
func (n *Named) Unlock(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := n.byName[name]
	m.Unlock()
	m.users--
	if m.users == 0 {
		delete(n.byName, name)
	}
}
