package server_test

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/server"
)

func TestAKafkaBatchOverGRPCHasTheRulesOfItsLogAndNoProducer(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	_, err := r.Engine.UpdateLog("default", &pb.LogConfig{MaxRecordBytes: 100})
	require.NoError(t, err)
	small := entry.PackKafka(records("copy")[0], entry.Zstd)
	owned := entry.PackKafka(records("copy")[0], entry.None)
	copy(owned[43:57], []byte{7: 1, 13: 0}) // producer 1, epoch 0, sequence 0
	binary.BigEndian.PutUint32(owned[17:], crc32.Checksum(owned[21:], crc32.MakeTable(crc32.Castagnoli)))
	for want, req := range map[string]*pb.AppendRequest{
		"max_record_bytes is 100": {KafkaBatch: entry.PackKafka(&pb.Record{Value: make([]byte, 101)}, entry.Zstd)},
		"no other records":        {KafkaBatch: small, Records: records("other")},
		"has the producer 1":      {KafkaBatch: owned},
		"damaged":                 {KafkaBatch: small[:len(small)-1]},
	} {
		_, err := r.logs.Append(ctx, req)
		require.ErrorContains(t, err, want)
	}
	_, err = r.logs.Append(ctx, &pb.AppendRequest{KafkaBatch: small})
	require.NoError(t, err)
	page, err := r.logs.Read(ctx, new(pb.ReadRequest))
	require.NoError(t, err)
	require.Equal(t, []string{"copy"}, values(page.Records))
}
