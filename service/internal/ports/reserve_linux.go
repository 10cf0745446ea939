package ports

import (
	"io"
	"os"
	"syscall"
)

// reserve binds a socket to a port that the kernel picks, and never listens on it.
//
// Linux does not pick a bound port again, for a listener or for a connection. But a server may ask
// for that port by its number, if both sockets have SO_REUSEADDR. The listeners of Go and Java have it.
func reserve() (port int, holder io.Closer, err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, os.NewSyscallError("socket", err)
	}
	socket := os.NewFile(uintptr(fd), "reserved port")
	port, err = bindShared(fd)
	if err != nil {
		socket.Close()
		return 0, nil, err
	}
	return port, socket, nil
}

func bindShared(fd int) (port int, err error) {
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, os.NewSyscallError("setsockopt", err)
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, os.NewSyscallError("bind", err)
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, os.NewSyscallError("getsockname", err)
	}
	return bound.(*syscall.SockaddrInet4).Port, nil
}
