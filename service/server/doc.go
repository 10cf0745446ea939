// Package server serves the logs of an engine on one port: gRPC, gRPC-Web, Connect and plain HTTP.
//
// All four protocols call the same methods of one type, api. So they share the checks of access, the
// limits and the errors. The file README.md of the module describes the routes.
//
// # Memory
//
// The server books the bytes of a request from their arrival until the append has its place in the
// log. It books the records of an answer until they are sent. Each kind has a budget: see [Limits].
// When it runs short, requests are refused and answers shrink. A client that stops within a request or an answer loses
// its call, and so its share of the budget.
//
// # Where things are
//
//	server.go   Config, Serve, and the order of a shutdown
//	call.go     one request on any protocol: its principal, its bookings, and how it is ended
//	budget.go   the budgets; meter.go books the bytes of a call, and notes when it waits for its client
//	append.go   api: appends; read.go has reads and tails, and admin.go the rest
//	rpc.go      api over connect; codec.go decodes its requests
//	http.go     api over plain HTTP; httpappend.go and httptail.go have the two larger routes
//	health.go   /livez, /readyz and grpc.health.v1
//	metrics.go  /metrics
//	page.go     the page at /
package server
