// Package otel is a storage extension for the OpenTelemetry collector, of the type tidemark_storage. It keeps the
// persistent queues of exporters and the checkpoints of receivers in Tidemark logs.
//
// A new item of a queue is durable when the call returns. So a crash may repeat items, and loses none. A checkpoint survives
// a kill when the call returns. It is durable within a second, or at once with [Config.FSync].
// The extension starts without reading its backlog.
//
// The file docs/adapters/otel.md says how to build a collector with it, and how to move from file_storage.
package otel
