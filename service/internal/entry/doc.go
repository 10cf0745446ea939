// Package entry encodes and decodes the entries that the service stores. This comment defines the
// format.
//
// An entry is one record of the write-ahead log. Most entries hold one batch of a client's records.
// The log numbers entries with LSNs, and clients number records with offsets. The log checksums
// each entry, so an entry has no checksum of its own.
//
// # 1. Header
//
// Integers are little-endian. Times are milliseconds since 1970 UTC.
//
//	at  size  field
//	 0     1  format: 1
//	 1     1  kind: 1 records, 2 noop, 3 conf, 4 trim, 5 command, 6 marker
//	 2     1  codec of the payload: 0 none, 1 protobuf, 2 Kafka
//	 3     1  flags: bit 0 compacted, bit 1 producer, bits 2 to 4 compression, bit 5 owner, bit 6 transaction
//	 4     4  count: the number of offsets that the entry takes; below 2^31
//	 8     8  term of the leader that wrote the entry; 1 on a single server
//	16     8  base: the first offset that it takes, or the next offset if it takes none
//	24     8  time of the append, signed
//	32     8  max time: the highest timestamp that was appended up to and in this entry, signed
//
// If the producer flag is set, 16 more bytes follow:
//
//	40     8  id of the producer; never 0
//	48     4  epoch of the producer
//	52     4  sequence number of the first record; below 2^31
//
// The owner flag is defined only beside the producer flag. If it is set, 8 more bytes follow:
//
//	56     8  owner of the producer; never 0. Producers with one id and different owners are unrelated
//
// The same holds for the transaction flag. If it is set, 8 more bytes follow, at 56 or at 64:
//
//	8  number of the producer's transaction; never 0. See section 8
//
// The rest of the entry is the payload.
//
// Along a log, each base is the base plus the count of the entry before. Time and max time never
// fall. So a binary search over LSNs finds an offset or a time, and the service needs no index.
//
// # 2. Payload
//
//	records  codec 1: a commitlog.v1.RecordBatch; see section 3
//	         codec 2: a Kafka RecordBatch; see section 4. The compression in the flags is 0
//	         codec 0: nothing. This is the empty entry. It is compacted, and its compression is 0
//	noop     nothing. A new leader of a raft group begins its term with this entry
//	conf     a raftpb.ConfChangeV2 of at least 1 byte, which changes the members of the group
//	trim     8 bytes: the new start offset of the log, at most base
//	command  a commitlog.v1.Command. Only the meta log has these
//	marker   the end of a transaction; see section 8
//
// An entry of records has a count above 0. A marker has the count 1, codec 0, no compression, and the flags for
// a producer and a transaction. All other kinds have codec 0, flags 0 and count 0.
//
// A batch has at least one record. The offset of a record is base plus its offset delta. The deltas
// rise, and are below count. Unless the entry is compacted, it has a record for each offset.
//
// Compaction removes records, and leaves no hole between entries. It raises the count of an entry
// to cover the offsets of the removed entries after it. Or it writes an empty entry for those
// offsets. So a reader goes on at base plus count after the last record of an entry.
//
// # 3. Protobuf batches
//
// Record i has the offset delta i, whatever its own offset field says. In a compacted entry, the
// batch may list the deltas instead: one for each record, in one packed field offset_delta. A
// timestamp of 0 means the time of the append.
//
// The compression is 0 none, 1 gzip, 2 snappy, 3 lz4 or 4 zstd. A compressed payload starts with
// the size of the RecordBatch in 4 bytes. Then comes a gzip member, a snappy block, an LZ4 block or
// a Zstandard frame. It must expand to exactly that size.
//
// A batch has at most [MaxItems] records and headers together, and at most [MaxPayload] bytes. A
// compacted one may have 256 KiB more, for its deltas. A reader checks the size before it
// allocates, and stops when the output exceeds it. So a small entry cannot make it use much memory.
//
// # 4. Kafka batches
//
// The payload is one batch in Kafka's message format 2, as the producer sent it or as
// [RestampKafka] has changed it. Its integers are big-endian and signed.
//
//	at  size  field
//	 0     8  base offset; ignored
//	 8     4  length: the number of bytes after this field
//	12     4  leader epoch; ignored
//	16     1  magic: 2
//	17     4  CRC-32C of the bytes after this field
//	21     2  attributes: the compression, numbered as in section 3; bit 3 append time; bit 4 transaction
//	23     4  last offset delta
//	27     8  base timestamp
//	35     8  max timestamp; ignored, since some producers do not set it
//	43     8  id of the producer, or -1
//	51     2  its epoch
//	53     4  sequence number of the first record
//	57     4  number of records
//	61        the records, compressed as section 5 says
//
// A record is its length, an unused byte, a timestamp delta, an offset delta, a key, a value, the
// number of headers, and the key and the value of each header. Numbers are zigzag varints of 32
// bits, except for the timestamp delta, which has 64 bits. A key or a value is a length and that
// many bytes. The length -1 means null, which differs from empty.
//
// The timestamp is the base timestamp plus the delta. A timestamp of -1 means the time of the
// append. With the bit for append time, all records have that time. [Records] puts "?" in place of
// each run of invalid UTF-8 bytes in the key of a header.
//
// [FromKafka] accepts a batch if and only if:
//
//  1. the magic is 2, and the length and the CRC are right;
//  2. it has at most [MaxKafkaBatch] bytes, and expands to at most [MaxKafkaExpanded];
//  3. the attributes have only a compression, and maybe bit 4. The other bits are for the broker;
//  4. it has at least one record, and the last offset delta is one less than their number;
//  5. the producer is -1 outside a transaction, or it is above 0 and neither epoch nor sequence is negative;
//  6. it expands to exactly that many records, with the offset deltas 0, 1, 2 and so on;
//  7. in each record, the fields fill the length exactly, the timestamp does not overflow, there
//     are at most [MaxItems] headers, and no header has a null key.
//
// [Keep] copies the bytes of the records that stay. It changes only the length, the CRC, the max
// timestamp and the number of records. If the compression no longer saves space, Keep removes it.
// So a stored batch may have up to [MaxKafkaExpanded] bytes.
//
// # 5. Compression of Kafka batches
//
// Consumers get the stored bytes. So the log refuses forms that only some consumers can read.
//
//	gzip    one member
//	snappy  one block, or the framing of the Java client: 82 "SNAPPY" 00, a version above 0 in 4
//	        bytes, 4 unused bytes, and blocks, each after its size in 4 bytes. Keep writes a block
//	lz4     one frame of independent blocks, without a dictionary. Keep writes blocks of 64 KiB
//	zstd    frames with windows of at most 128 MiB, without a dictionary. Keep writes one frame
//
// A reader stops when the output exceeds [MaxKafkaExpanded]. Whatever the batch declares, it needs at
// most a buffer of about that size, and for LZ4 two blocks of up to 4 MiB.
//
// # 6. What a Kafka consumer gets
//
// [AppendKafka] makes one batch of each entry. The base offset is base, the last offset delta is
// count minus 1, and the leader epoch is -1. So a consumer also goes on at base plus count.
//
// With the bit for append time, the max timestamp is the time of the append. A Kafka batch is
// otherwise unchanged. A protobuf batch becomes an uncompressed one with producer -1. The empty
// entry becomes a batch without records, and a marker becomes a control batch.
//
// # 7. Valid entries
//
// [Decode] accepts an entry if and only if:
//
//  1. it is at least as long as its header;
//  2. format, kind, codec and flags have values that section 1 defines;
//  3. base plus count is below 2^63;
//  4. the producer, if there is one, has its id, its sequence, its owner and its transaction in range;
//  5. count is below 2^31, and codec, flags, count and payload are as section 2 says for its kind.
//
// If rule 2 fails, the error is [ErrVersion], and otherwise [ErrMalformed]. Decode does not look
// into a batch.
//
// # 8. Transactions
//
// The batches of a transaction have its number. A marker with that number follows them, and says whether they
// count. A producer has at most one open transaction in a partition. Compaction drops the aborted batches,
// so a compacted entry of records is always committed. The payload of a marker is:
//
//	at  size  field
//	 0     1  outcome: 0 abort, 1 commit
//	 1     8  first: the offset of the transaction's first record in this partition, or base if it has none
//	 9     8  the number of the decision in the meta log
//	17        any number of links, of 41 bytes each
//
// The markers that abort records form trees, which are the index of the aborted ranges. A link
// names a child of its marker:
//
//	 0     8  LSN of the child
//	 8     8  its base; below that of the parent
//	16     8  id of its producer
//	24     8  its first
//	32     8  the lowest first of the child and all its descendants
//	40     1  its level: 0 if it has no links, and otherwise one more than theirs
//
// The links of a marker in compaction's runs mean nothing.
//
// # 9. Worked bytes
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
//
// Compaction removes the first record, and a later entry that had the offsets 7 and 8.
//
//	01 01 01 03 04 00 00 00  | format 1, records, codec 1, compacted and producer, count 4
//	01 00 00 00 00 00 00 00  | term 1
//	05 00 00 00 00 00 00 00  | base 5
//	e8 03 00 00 00 00 00 00  | time 1000
//	d0 07 00 00 00 00 00 00  | max time 2000
//	07 00 00 00 00 00 00 00  | producer 7
//	01 00 00 00 09 00 00 00  | epoch 1, sequence 9
//	0a 06 12 01 21 20 a0 1f  | record of 6 bytes: value "!", timestamp 2000
//	12 01 01                 | offset deltas: 1
//
// A Kafka producer appends a tombstone for the key "k" at offset 9. It has the timestamp 3000, and
// the header "h" with an empty value.
//
//	01 01 02 00 01 00 00 00  | format 1, records, codec 2, no flags, count 1
//	01 00 00 00 00 00 00 00  | term 1
//	09 00 00 00 00 00 00 00  | base 9
//	b9 0b 00 00 00 00 00 00  | time 3001
//	b8 0b 00 00 00 00 00 00  | max time 3000
//	00 00 00 00 00 00 00 00  | the batch: base offset 0
//	00 00 00 3c ff ff ff ff  | length 60, leader epoch -1
//	02 cc 15 9f 56 00 00     | magic 2, CRC, no compression
//	00 00 00 00              | last offset delta 0
//	00 00 00 00 00 00 0b b8  | base timestamp 3000
//	00 00 00 00 00 00 0b b8  | max timestamp 3000
//	ff ff ff ff ff ff ff ff  | producer -1
//	ff ff ff ff ff ff        | epoch -1, sequence -1
//	00 00 00 01              | one record
//	14 00 00 00              | 10 bytes, unused, timestamp delta 0, offset delta 0
//	02 6b 01                 | key "k", value null
//	02 02 68 00              | one header: key "h", value empty
//
// Transaction 5 of producer 7 has begun at offset 10, and is aborted at offset 12.
//
//	01 06 00 42 01 00 00 00  | format 1, marker, codec 0, producer and transaction, count 1
//	01 00 00 00 00 00 00 00  | term 1
//	0c 00 00 00 00 00 00 00  | base 12
//	ba 0b 00 00 00 00 00 00  | time 3002
//	b8 0b 00 00 00 00 00 00  | max time 3000
//	07 00 00 00 00 00 00 00  | producer 7
//	02 00 00 00 00 00 00 00  | epoch 2, sequence 0
//	05 00 00 00 00 00 00 00  | transaction 5
//	00                       | abort
//	0a 00 00 00 00 00 00 00  | first 10
//	06 00 00 00 00 00 00 00  | decision 6
package entry
