package server

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsent is the bytes that a socket takes while its client reads nothing. Linux would take up to
// 4 MiB, outside the budgets, and count them against the memory of a container. The bytes in flight
// have no such limit, so a distant client is not slower.
const maxUnsent = 64 << 10

// limitUnsent sets maxUnsent for a connection. Go's listeners use Multipath TCP, and their connections
// do not inherit the option.
func limitUnsent(conn net.Conn) {
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent) })
		}
	}
}
