// Package kill tests that a server keeps its promises when it gets SIGKILL under load.
//
//	go test ./internal/kill -v -rounds 200
//
// The page cache survives a killed process. So this test shows nothing about a power cut.
package kill
