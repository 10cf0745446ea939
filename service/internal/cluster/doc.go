// Package cluster connects the members of a cluster over TCP, with or without mutual TLS. A
// [Transport] is an [engine.Network]. The tests of this package also simulate whole clusters.
//
// # Connections
//
// A member dials two connections to each other member. One carries the heartbeats, the votes and
// the signs of life. The other carries the entries and all else. So megabytes of one partition
// cannot delay the heartbeats of another, and cause an election. Each call has a connection of its
// own, except that the calls about transactions share a third one: see line.go.
//
// Two members that stay in touch need almost no heartbeats: their pings stand for those of all
// partitions, as engine/raft/sleep.go explains.
//
// Packets go from the dialer to the acceptor only. The acceptor sends back the byte 0 every 500 ms.
// After 2 s without one, the dialer gives the connection up, and dials again every 100 ms. Packets
// that cannot be sent are dropped, since raft repeats what it needs.
//
// # A busy link
//
// The connection for entries keeps only so many bytes in flight as the link carries in a round trip
// and 80 ms: see window.go. Further messages wait in a backlog, where quiet groups go first: see
// backlog.go. A large message leaves in pieces, so small ones can pass it. The engine asks for the size of
// the backlog, and holds entries back before it overflows: see engine/raft/links.go.
//
// # Wire format, version 1
//
// Both sides begin with the line "tidemark peer 1 tcp\n" or "tidemark peer 1 tls\n". The lines must
// be equal. With tls, a handshake follows. Then come frames:
//
//	size      4 bytes, little endian: of the body
//	checksum  4 bytes, little endian: CRC-32C of the kind and the body
//	kind      1 byte
//	body
//
// The first frame is a request or a hello. A request (kind 1) is a PeerRequest, and gets one
// response (kind 2). If it has a call number, further requests may follow, and their responses come in any order. A hello (kind 3) is a Hello, and holds for all packets up to the next hello. A
// packet (kind 4) is a row of messages. A message has these unsigned varints:
//
//	group, type, to, from, term, log term, index, commit, vote, reject, reject hint
//
// Its context and its snapshot follow, each with its size in front. The snapshot is in protobuf.
// Then come the number of entries, and for each its term, index and type, and its data with the
// size in front.
//
// An acceptor answers the first hello with the byte 1. The dialer may then send three more kinds.
// A mark (kind 5) is empty, and also gets the byte 1. A piece
// (kind 6) has a number as an unsigned varint, and then some bytes of a message. A last piece (kind 7)
// completes the message with that number.
package cluster
