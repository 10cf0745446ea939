// Package service is the root of Tidemark's server, and has no code of its own.
//
// The command is in cmd/tidemark, and the Go client is package client. All else that the command needs is
// internal. The manual begins at docs/server/start.md in the repository, and a
// test here runs the transcripts of the server's pages.
//
// docs/architecture.md describes the packages. After a change in proto, run proto/generate.sh.
//
// The benchmarks and the browser tests are a module of their own, in bench. They are not
// published, and the pattern ./... leaves them out.
//
// # Tests
//
// These tests prove the main promises. The comments of their packages say more.
//
//	internal/kill      SIGKILL loses and repeats no acknowledged record, and reuses no offset that was read.
//	internal/engine    The same holds for simulated power cuts (-run PowerCuts), also for the commits
//	                   of groups, during compaction, and with many partitions.
//	internal/operator  After damage to any file, the advice loses no record without saying so.
//	internal/kafka     Each protocol reads what the others wrote. A producer may be cut off after any
//	                   byte of an answer. franz.sh runs franz-go's own tests of groups and transactions.
//	internal/apache    Apache Kafka's clients, Streams, Connect and MirrorMaker work. The server answers
//	                   generated requests as Kafka does, except for a list of differences. See run.sh.
//	internal/access    Each caller has exactly its rights on each protocol. Revocation ends streams.
//	internal/pressure  One caller's stalled tails and uploads leave memory for the others. Input past
//	                   a limit is refused promptly.
//	internal/server    Each error is right on each protocol. In bench/browser, Chromium uses the page.
//	bench/soak         Memory stays flat under load, and no goroutine or descriptor leaks.
//	internal/cluster   A cluster keeps its promises under simulated faults.
//	faults             It keeps them under real ones.
package service
