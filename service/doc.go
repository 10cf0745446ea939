// Package service is the root of Tidemark's server, and has no code of its own.
//
// The command is in cmd/tidemark, and the Go client is package client. To embed a server, see the
// packages engine and server. The manual begins at docs/server/start.md in the repository, and a
// test here runs the transcript of that page.
//
// docs/architecture.md describes the packages. After a change in proto, run proto/generate.sh.
//
// The benchmarks in bench and the tests in server/browser are modules of their own. They are not
// published, and the pattern ./... leaves them out.
package service
