// Package service is the root of Tidemark's server, and has no code of its own.
//
// The command is in cmd/tidemark, and the Go client is package client. To embed a server, see the
// packages engine and server. The file README.md is the manual, and a test here runs its transcript.
package service
