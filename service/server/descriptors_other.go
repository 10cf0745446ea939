//go:build !unix

package server

func maxDescriptors() int64 { return 1 << 20 }
