// Package kafka serves the logs of an engine to Kafka clients. A log is a topic. A single server is broker 1.
//
// This package has the connections, which frame requests and order answers. The table in apis.go gives each request to
// a subject. A subject is a package below this one. It gets the caller and the engine, and cannot reach the connection.
//
// # Subjects
//
//	produce       Produce and InitProducerId
//	fetch         Fetch, and its sessions
//	offsets       ListOffsets, OffsetForLeaderEpoch and DeleteRecords
//	groups        consumer groups, and their committed offsets
//	transactions  a producer's requests to its coordinator, and those of Kafka's tool for transactions
//	metadata      Metadata, DescribeCluster and FindCoordinator
//	topics        creates, grows and deletes topics, and has the requests for configs
//	replicas      moves partitions, elects their preferred leaders, and reports their sizes
//	login         SASL
//	security      users, ACLs and quotas
//
// Each has a type API, with the state of one connection. Some also have a type Shared, with the state of the listener.
// subjects.go builds both. To add a request, give the API of its subject a method, and add a row to apis.go.
//
// The subjects stand on these packages:
//
//	caller        who the client is, what it may do, and the errors that it gets
//	lookup        finds a log or a partition for the caller, and waits if this server lags
//	settings      what each config of a topic or a broker means
//	replication   turns a replication factor into replicas
//	recreated     keeps the offsets of a deleted log out of a new log with its name
//	wire          answers, error codes, limits and names
//
// # In a cluster
//
// Each member is a broker, and knows the leaders of all partitions. Only the leader of a partition takes Produce,
// ListOffsets and DeleteRecords. A follower may serve Fetch. The leader of the meta log
// coordinates the groups and the transactions. Any member changes topics. A member may lag, so it asks a majority before
// it calls a topic unknown.
//
// # Memory
//
// A connection checks the length of a request against the limit of its API, and allocates as the bytes
// arrive. A decoded array element takes far more memory than its bytes. So shape.go counts the
// elements before package kmsg decodes them. Requests and answers count against the server's budgets.
// If a large answer exceeds its caller's share, the connection ends. Produce and Fetch are exempt.
// No budget counts a tiny answer, or the bytes of a Produce that lie in the connection's own buffer.
package kafka
