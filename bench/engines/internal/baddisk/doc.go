// Package baddisk gives a test a real file system with sectors that the device cannot read. The error comes through
// the kernel's block layer, its file system and its page cache.
//
// The device is a loop device. Its image is the only file of a FUSE file system, which the test's process serves.
// So it needs no device mapper, but Linux, root, /dev/fuse, e2fsprogs and xfsprogs.
//
// A sector stays bad, also after a write. Only reads fail.
package baddisk
