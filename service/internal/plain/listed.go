package plain

import (
	"errors"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Listed is a record as the commands read and dump print it.
type Listed struct {
	Record    *pb.Record
	Partition *uint32 // nil if the output had only one
	IsCopy    bool    // it has an offset, so it comes from a log
}

// ParseListed is [ParseRecord] for a record that may have the field "partition".
func ParseListed(data []byte) (Listed, error) {
	var in *struct {
		record
		Partition *uint32 `json:"partition"`
	}
	if err := parse(data, &in); err != nil {
		return Listed{}, err
	}
	if in == nil {
		return Listed{}, errors.New("got null, want an object")
	}
	r, err := in.toRecord()
	return Listed{r, in.Partition, in.Offset != nil}, err
}
