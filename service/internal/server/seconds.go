package server

import (
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
)

// warningHeader tells a client that the server has accepted something that may be a mistake.
const warningHeader = "Tidemark-Warning"

// warn adds a warning to the answer, unless the text is empty. Only the goroutine of the handler may
// call it, and only before it writes.
func (c *call) warn(text string) {
	if text != "" {
		c.header.Add(warningHeader, text)
	}
}

// warnOfSeconds returns a warning for the client if the timestamp of a record looks like seconds. It
// also logs that, at most once a minute. The server stores the records, because they may be a copy
// from another log.
func (s *Server) warnOfSeconds(c *call, log string, records []*pb.Record) string {
	warning := plain.SecondsWarning(records...)
	if warning == "" {
		return ""
	}
	now, last := time.Now().Unix(), s.warnedAt.Load()
	if now-last >= 60 && s.warnedAt.CompareAndSwap(last, now) {
		c.logger().Warn("an append has timestamps in January or February 1970", "log", log, "hint", warning)
	}
	return warning
}
