// Package descriptors divides the file descriptors of a server between its logs and its clients.
// Neither can then lock the other out.
package descriptors

const (
	most = 1 << 20 // a higher limit counts as this one

	forLogs = 4000 // bounds the share of the logs
)

// ForClients returns how many of limit descriptors the connections of clients may take.
func ForClients(limit int) int { return max(limit/2, limit-forLogs) }
