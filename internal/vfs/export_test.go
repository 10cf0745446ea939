package vfs

import "testing/synctest"

// Package memfs imports this one. So the tests that need a simulated disk are in package vfs_test,
// and reach the unexported parts through these names.

type (
	PooledFile = pooledFile
	Steps      = steps
)

const RemovedExt = removedExt

var (
	NextOf        = nextOf
	SpaceInBlocks = spaceInBlocks
	BeginCall     = (*Watched).begin
	EndCall       = (*Watched).end
)

func (f *pooledFile) Suspend() bool   { return f.suspend(true) }
func (f *pooledFile) Suspended() bool { return f.suspended() }

func NewSteps(renameNew func(from, to string) error, unlink func(name string) error) Steps {
	return steps{renameNew: renameNew, unlink: unlink}
}

func (s steps) Replace(from, to string) error { return s.replace(from, to) }
func (s steps) Settle(name string)            { s.settle(name) }
func (s steps) Discard(name string) error     { return s.discard(name) }
func (s steps) Tidy(dir, base string) bool    { return s.tidy(dir, base) }

func (w *Watched) IsArmed() bool {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.armed
}
