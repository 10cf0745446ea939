package inspect

import (
	"errors"
	"fmt"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// CountPartitions is engine.CountPartitions.
func CountPartitions(dir string, codec *wal.Codec, log string) (int, error) {
	d, err := openDirectory(nil, dir, codec)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	found, err := d.findLog(log)
	return int(found.GetConfig().GetPartitions()), err
}

// findLog takes a name, or "#" and an id.
func (d *directory) findLog(name string) (*pb.LogCommand, error) {
	listed := d.logsOnDisk()
	if i := slices.IndexFunc(listed, func(c *pb.LogCommand) bool { return c.Log == name }); i >= 0 {
		return listed[i], nil
	}
	m, err := d.loadMeta()
	if errors.Is(err, wal.ErrKey) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w; name the log by its directory instead: #1 is %s", err, d.LogDir(1))
	}
	found := m.Find(name)
	if found == nil {
		return nil, reason.New(reason.NoSuchLog, "there is no log %s", name)
	}
	return found, nil
}
