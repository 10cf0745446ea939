package load

import (
	"syscall"
	"unsafe"
)

const directFlags = syscall.O_DIRECT | syscall.O_DSYNC

func addressOf(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }
