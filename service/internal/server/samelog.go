package server

import (
	"fmt"
	"hash/crc32"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/reason"
)

// idMark starts the tag in the id of an event. The id is then a decimal number, and its fraction is
// too small for a float64. So a script that reads the id as a number gets the offset.
const idMark = ".0000000000000000"

// tagOf returns the text that follows the offset in the ids of a log's events.
func tagOf(logID string) string {
	return fmt.Sprintf("%s%010d", idMark, crc32.ChecksumIEEE([]byte(logID)))
}

// checkSameLog returns an error if log_id or Last-Event-ID names another log than the one with that id.
func (x *exchange) checkSameLog(id string) error {
	if want := x.query.Get("log_id"); want != "" && want != id || x.tag != "" && x.tag != tagOf(id) {
		return reason.New(reason.NoSuchLog, "log %s was replaced by another log of that name; to read the new one, leave out log_id and Last-Event-ID", x.log)
	}
	return nil
}

// findSameLog checks the parameters, the caller's right and the log. It comes before a read, whose
// errors about offsets would mislead the reader of another log. The log may be replaced in between,
// so the answer needs checkSameLog too.
func (x *exchange) findSameLog(partition uint32) error {
	if x.err != nil {
		return x.err
	} else if err := x.checkPartition(auth.Read); err != nil {
		return err
	}
	for asked := false; ; asked = true {
		log, _, err := x.api.partition(x.call, auth.Read, x.log, partition)
		if err != nil {
			return err
		} else if err := x.checkSameLog(log.ID); err == nil || asked {
			return err
		}
		// This member may lag, and still have the earlier log.
		if err := x.api.config.Engine.Barrier(x.call.ctx); err != nil {
			return x.call.explain(err)
		}
	}
}
