// Package thindisk gives a test a real file system whose writes can really fail. Its device takes each block from a
// pool when the block is first written, as a thin volume does. While the pool is full, the kernel fails such writes,
// marks their pages clean, and goes on serving them from its cache.
//
// It needs Linux, root, loop devices, e2fsprogs and xfsprogs.
package thindisk
