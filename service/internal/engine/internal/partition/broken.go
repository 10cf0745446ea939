package partition

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Broken is a partition that could not be opened.
type Broken struct {
	Cause error
	Lead  Leader
}

func (b Broken) Append(entry.Batch, Conditions) (Ticket, error)  { return nil, b.Cause }
func (b Broken) Bounds() (Bounds, error)                         { return Bounds{}, b.Cause }
func (b Broken) ReadBarrier(context.Context) error               { return b.Cause }
func (b Broken) Leader() Leader                                  { return b.Lead }
func (b Broken) Cursor(uint64) (Cursor, error)                   { return nil, b.Cause }
func (b Broken) FindTime(context.Context, int64) (uint64, error) { return 0, b.Cause }
func (b Broken) Changed() <-chan struct{}                        { return nil }
func (b Broken) Trim(context.Context, uint64) (uint64, error)    { return 0, b.Cause }
func (b Broken) Stats() Stats                                    { return Stats{Err: b.Cause, Leader: b.Lead} }
func (b Broken) Opened() (*Log, error)                           { return nil, b.Cause }
func (b Broken) Maintain(context.Context) error                  { return nil }
func (b Broken) Configure(*pb.LogConfig)                         {}
func (b Broken) Close(error) error                               { return nil }

// Err returns nil for a cause that another Open would meet again.
func (b Broken) Err() error {
	if r := reason.Of(b.Cause); r == reason.Corrupt || r == reason.Unsupported {
		return nil
	}
	return b.Cause
}
