// Package service is the root of Tidemark's server, and has no code of its own.
//
// The command is in cmd/tidemark, and the Go client is package client. To embed a server, see the
// packages engine and server. The manual begins at docs/server/start.md in the repository, and a
// test here runs the transcript of that page.
//
// # Where things are
//
//	entry            the stored form of a batch
//	engine           logs and partitions on the write-ahead log, alone or replicated; it knows no sockets
//	engine/raft      the loop that runs the raft groups
//	cluster          the network between members, and the simulation
//	faults           the fault rig; internal/check checks its histories
//	server           the protocols, the limits, the page and the metrics
//	internal/kafka   the Kafka listener
//	internal/group   the members of consumer groups
//	internal/gather  how long a client or a leader waits for more appends
//	compact          compaction, for the engine and for your own write-ahead log
//	auth             certificates, tokens and the ACL
//	reason           the errors, and their codes on each protocol
//	client           the Go client
//	cmd/tidemark     the command
//	proto            the protocol; after a change there, run proto/generate.sh
package service
