//go:build !linux

package ports

import "io"

// reserve cannot hold the TCP port itself. On macOS and the BSDs, that would keep the server out too.
func reserve() (port int, holder io.Closer, err error) { return reserveByAgreement() }
