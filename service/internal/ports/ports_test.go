package ports

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func eachWay(t *testing.T, test func(t *testing.T, next func() string)) {
	for name, way := range map[string]func() (int, io.Closer, error){"this system": reserve, "by agreement": reserveByAgreement} {
		t.Run(name, func(t *testing.T) {
			test(t, func() string {
				port, holder, err := way()
				require.NoError(t, err)
				t.Cleanup(func() { holder.Close() })
				return loopback(port)
			})
		})
	}
}

func TestAServerStartsTwiceOnItsPort(t *testing.T) {
	eachWay(t, func(t *testing.T, next func() string) {
		address := next()
		for range 2 {
			_, err := net.Dial("tcp", address)
			require.ErrorContains(t, err, "refused")

			listener, err := net.Listen("tcp", address)
			require.NoError(t, err)
			client, err := net.Dial("tcp", address)
			require.NoError(t, err)
			served, err := listener.Accept()
			require.NoError(t, err)
			served.Close() // first, so that the server's port is left in TIME_WAIT
			client.Close()
			listener.Close()
		}
	})
}

// Linux picks among about 7,000 ports. Without reservations, about 30 listeners would get one of these.
func TestNobodyElseGetsAReservedPort(t *testing.T) {
	eachWay(t, func(t *testing.T, next func() string) {
		reserved := map[string]bool{}
		for range 100 {
			address := next()
			require.False(t, reserved[address], "%s is reserved twice", address)
			reserved[address] = true
		}
		for range 2000 {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			listener.Close()
			require.False(t, reserved[listener.Addr().String()], "a listener got %s", listener.Addr())
		}
	})
}
