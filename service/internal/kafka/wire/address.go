package wire

import (
	"fmt"
	"net"
	"strconv"
)

// MaxHost is the limit for the name of a host, in bytes.
const MaxHost = 255

// Address is the address of a broker.
type Address struct {
	Host string
	Port int32
}

// ParseAddress parses host:port. It refuses an address to which no client can connect.
func ParseAddress(s string) (Address, error) {
	host, text, _ := net.SplitHostPort(s)
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 || host == "" || len(host) > MaxHost || net.ParseIP(host).IsUnspecified() {
		return Address{}, fmt.Errorf("got %q, want the host and the port that clients reach, such as logs.example.com:9092", s)
	}
	return Address{host, int32(port)}, nil
}
