// Package server serves the logs of an engine. One port speaks gRPC, gRPC-Web, Connect and plain
// HTTP. A second port serves Kafka clients, with the same rights, budgets and metrics.
//
// The four protocols of the first port call the same methods of one type, api. So they share the
// checks of access, the limits and the errors. The page docs/server/http.md of the repository
// describes the routes.
//
// # Memory
//
// Requests and answers each have a budget of memory: see [Limits]. To book bytes means to count
// them against a budget. The server books a request from its arrival until the append has its
// offsets. It books the records of an answer until they are sent. When a caller has used up its
// share of a budget, the server refuses its large requests or sends it smaller answers. If a client
// stalls in the middle of a message, the server ends its call and frees its bytes.
//
// A Kafka batch of a few KiB may expand to 32 MiB. The server reads that size from the batch's framing,
// and waits until a budget has so many free bytes. Appends use the budget for requests, and reads and
// searches that for answers. Such work takes at most a quarter of each budget, and a larger batch runs
// alone. To expand more large batches at once, raise the budgets.
//
// # Metrics
//
// In the metrics tidemark_wal_*, the label log has the partition too, as in "orders/0". This query
// gives such a metric the labels log and partition of the other metrics:
//
//	tidemark_wal_queued_bytes
//	  * on (instance, log) group_left (wal) tidemark_wal_info
//	  * on (instance, wal) group_left (log, partition) tidemark_partition_info
//
// The series with log="journal" count the shared syncs, which each partition also counts as its own.
// [MetricsDetail] says how the server merges the series of many partitions.
//
// # Where things are
//
//	server.go   Config, Serve, and the order of a shutdown
//	kafka.go    starts the second listener; listener.go limits the connections of both
//	door.go     refuses requests at that limit and during the start; idle.go ends idle connections
//	call.go     one request on any protocol: its principal, its bookings, and how it is ended
//	meter.go    books the bytes of a call, and notes when it waits for its client
//	append.go   api: appends; read.go has reads and tails, groups.go the groups, admin.go the rest
//	cluster.go  api: status and members; founding.go adds the second one, and leader.go waits for leaders
//	rpc.go      api over connect; codec.go decodes its requests, and webtext.go gRPC-Web's text form
//	refusal.go  lets gRPC clients repeat a refused call; largest.go keeps records within their limit
//	http.go     api over plain HTTP; httpappend.go and httptail.go have the two larger routes
//	redirect.go sends a client of plain HTTP to the leader
//	repeated.go compares a repeated append with its original
//	samelog.go  keeps a reader over plain HTTP from going on in another log of the same name
//	health.go   /livez, /readyz and grpc.health.v1; certificates.go warns of expiries
//	metrics.go  /metrics; lag.go has the lag of groups, clustermetrics.go the leaders
//	transactions.go  lists, aborts, metrics and warnings; isolation.go keeps uncommitted records from readers
//	page.go     the page at /
package server
