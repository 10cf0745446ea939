// Package access tests who may do what, from outside: through TLS, and through each protocol of a
// running server. It has no code other than its tests.
//
// The clients are grpc-go and plain net/http. So they share no code with the server's transport.
package access
