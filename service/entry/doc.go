// Package entry encodes and decodes the entries that the service stores. This comment defines the
// format.
//
// An entry is one record of the write-ahead log. Most entries hold one batch of a client's records.
// The log numbers entries with LSNs, and clients number records with offsets. The log checksums each
// entry, so an entry has no checksum of its own.
//
// # 1. Header
//
// Integers are little-endian. Times are milliseconds since 1970 UTC.
//
//	at  size  field
//	 0     1  format: 1
//	 1     1  kind: 1 records, 4 trim, 5 command. 2 and 3 are reserved for replication
//	 2     1  codec of the payload: 0 none, 1 commitlog.v1.RecordBatch. 2 is reserved for Kafka
//	 3     1  flags: bit 1 producer, bits 2 to 4 compression. Bit 0 is reserved for compaction
//	 4     4  count: the number of offsets that the entry takes
//	 8     8  term of the leader that wrote the entry; 1 on a single server
//	16     8  base: the offset of its first record, or of the next record if it has none
//	24     8  time of the append, signed
//	32     8  max time: the highest timestamp of any record up to and in this entry, signed
//
// If the producer flag is set, 16 more bytes follow:
//
//	40     8  id of the producer; never 0
//	48     4  epoch of the producer
//	52     4  sequence number of the first record; below 2^31
//
// The rest of the entry is the payload.
//
// Along a log, each base is the base plus the count of the entry before. Time and max time never
// fall. So a binary search over LSNs finds an offset or a time, and the service needs no index.
//
// # 2. Payload
//
//	records  codec 1: a RecordBatch with count records, at least one. Record i has the offset
//	         base+i, whatever its own field says. A timestamp of 0 means the time of the append
//	trim     8 bytes: the new start offset of the log, at most base
//	command  a commitlog.v1.Command. Only the meta log has these
//
// Trim and command have codec 0, flags 0 and count 0.
//
// # 3. Compression
//
// The compression is 0 none, 1 gzip, 2 snappy, 3 lz4 or 4 zstd. A compressed payload starts with
// the size of the RecordBatch in 4 bytes. Then comes a gzip member, a snappy block, an LZ4 block or
// a Zstandard frame. It must expand to exactly that size.
//
// A RecordBatch has at most [MaxPayload] bytes, and at most [MaxItems] records and headers together.
// A reader checks the size before it allocates, and stops when the output exceeds it. So a small
// entry cannot make it use much memory.
//
// # 4. Valid entries
//
// [Decode] accepts an entry if and only if:
//
//  1. it is at least as long as its header;
//  2. format, kind, codec and flags have values that section 1 defines and does not reserve;
//  3. base plus count is below 2^63;
//  4. the producer, if there is one, has an id and a sequence in range;
//  5. codec, flags, count and a trim's payload are as section 2 says for its kind.
//
// If rule 2 fails, the error is [ErrVersion], and otherwise [ErrMalformed]. Only [Records] looks
// into a batch.
//
// # 5. Worked bytes
//
// Producer 7 appends two records at offset 5. The first has the key "k", the value "hi" and no
// timestamp. The second has the value "!" and the timestamp 2000.
//
//	01 01 01 02 02 00 00 00  | format 1, records, codec 1, producer, count 2
//	01 00 00 00 00 00 00 00  | term 1
//	05 00 00 00 00 00 00 00  | base 5
//	e8 03 00 00 00 00 00 00  | time 1000
//	d0 07 00 00 00 00 00 00  | max time 2000
//	07 00 00 00 00 00 00 00  | producer 7
//	01 00 00 00 09 00 00 00  | epoch 1, sequence 9
//	0a 07 0a 01 6b 12 02 68 69  | record of 7 bytes: key "k", value "hi"
//	0a 06 12 01 21 20 a0 1f  | record of 6 bytes: value "!", timestamp 2000
package entry
