package machine_test

import "github.com/tidemark/tidemark/wal/streams"

// rename gives a shard its name back. The machine must be closed.
func rename(set *streams.Set, lost *streams.Stream, name string) error {
	named, err := set.Create(name, lost.FirstLSN())
	if err != nil {
		return err
	}
	for r, err := range lost.Records(lost.FirstLSN()) {
		if err == nil {
			_, err = named.Append(r.Data)
		}
		if err != nil {
			return err
		}
	}
	var b streams.Batch // until this is durable, Open refuses the new stream
	b.Stream(named).SetMeta(lost.Meta())
	b.Stream(lost).Delete()
	return set.AppendBatch(&b)
}
