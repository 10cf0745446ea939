package logs

import (
	"cmp"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// NoSuchLog returns the error for an unknown name. Its reason is Invalid if no log may have that name.
func NoSuchLog(name string) error {
	return cmp.Or[error](CheckName(name), reason.New(reason.NoSuchLog, "there is no log %s", name))
}

// NoSuchPartition returns the error for partition n of a log that has fewer.
func NoSuchPartition(log string, config *pb.LogConfig, n uint32) error {
	return reason.New(reason.NoSuchLog, "log %s has no partition %d; the last one is %d", log, n, config.Partitions-1)
}

// WasDeleted returns the error for the users of a log that is gone.
func WasDeleted(name string) error { return reason.New(reason.NoSuchLog, "log %s was deleted", name) }
