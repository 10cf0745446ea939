// Package memfs has the simulated disks. Each implements the interface of package vfs.
//
// [Mem] keeps everything in memory, in production and in tests. [Crash] is a Mem that can build every
// file system that a power loss may leave. [Faulty] makes the calls of any file system fail, and
// [Trace] writes them down.
package memfs
