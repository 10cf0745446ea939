// Package kafka serves the logs of an engine to Kafka clients. A log is a topic. The table in
// apis.go lists the APIs and their versions. A single server is broker 1.
//
// The server checks each record of a batch. It then stores the batch as the client has sent it, unless
// a topic config asks for another compression or for the time of the append.
//
// # Order
//
// Each connection has a reader and a writer. The reader gives the batches of a Produce request their
// offsets at once, and goes on to the next request. The writer waits until they are durable. So
// pipelined requests share syncs. Any other request runs alone: after the earlier answers, and before
// the reader takes the next request. Answers leave in the order of their requests.
//
// # In a cluster
//
// Each member is a broker, and knows the leaders of all partitions. Only the leader of a partition takes Produce,
// ListOffsets and DeleteRecords. A follower may serve Fetch: see follower.go. The leader of the meta log
// coordinates the groups. Any member changes topics. A member may lag, so it asks a majority before
// it calls a topic unknown.
//
// During an election, Metadata and FindCoordinator wait up to 2 s for its result. So a client
// learns the new leader from its first request. If the link between two members breaks, each still
// names the other's leaders, since a third member relays them.
//
// # Groups
//
// The server saves each assignment, so members keep their partitions when it restarts. franz-go is an
// exception if it sends a heartbeat while the server is down. It then joins the group again by itself.
//
// # Memory
//
// The reader checks the length of a request against the limit of its API, and allocates as the bytes
// arrive. A decoded array element takes far more memory than its bytes. So the reader counts the
// elements before package kmsg decodes them. Requests and answers count against the server's budgets.
// If a large answer exceeds its caller's share, the connection ends. Produce and Fetch are exempt.
//
// # Where things are
//
//	server.go    Config and Serve
//	conn.go      the reader and the writer; frame.go reads one request, and shape.go counts its elements
//	buffer.go    reuses the memory of large messages
//	apis.go      the table of APIs, and the answer to a request outside it
//	access.go    SASL, and the checks of identity and rights
//	cluster.go   the brokers, and the waits for leaders
//	errors.go    from a reason to Kafka's code
//	produce.go   Produce and InitProducerId; pipeline.go keeps the order when the leader changes
//	fetch.go     Fetch; session.go has its sessions, and offsets.go ListOffsets and DeleteRecords
//	epochs.go    leader epochs, and OffsetForLeaderEpoch
//	recreated.go keeps the offsets of a deleted log out of a new log with its name
//	metadata.go  Metadata, DescribeCluster and FindCoordinator
//	topics.go    creates, grows and deletes topics; factor.go chooses their replicas
//	replicas.go  moves partitions, and elects their preferred leaders
//	configs.go   describes and alters configs; settings.go has those of a topic, values.go their
//	             syntax, and brokerconfigs.go those of the broker
//	groups.go    consumer groups, on package group; commits.go has their offsets
//
// Tools and consoles also ask for the subjects of acls.go, quotas.go, logdirs.go and transactions.go.
package kafka
