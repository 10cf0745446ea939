package single

import (
	"cmp"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
)

// Decide makes a change of the catalog durable, and returns its command.
func (s *Server) Decide(p catalog.Plan) (*pb.Command, error) {
	command, _, err := s.decide(p)
	return command, err
}

// ChangeLog is Decide for the plan that creates or updates a log.
func (s *Server) ChangeLog(name string, config *pb.LogConfig, p catalog.Plan) (*logset.Log, error) {
	if n := config.GetReplicationFactor(); n > 1 && n != s.set.Catalog.Find(name).GetConfig().GetReplicationFactor() {
		return nil, reason.New(reason.Invalid, "log %s: replication_factor is %d, and this server is not in a cluster", name, n)
	}
	_, log, err := s.decide(p)
	return log, err
}

// decide also returns the log that the command has created or updated.
//
// The files of a wide log take seconds, so that work runs without the lock of the meta log. Meanwhile
// only the changes of the same log wait, and those of the other logs of its principal.
func (s *Server) decide(p catalog.Plan) (*pb.Command, *logset.Log, error) {
	command, _, err := s.set.Catalog.Plan(p)
	if command == nil || err != nil {
		return nil, nil, err
	}
	if c := cmp.Or(catalog.ChangedLog(command), command.GetDeleteLog()); c != nil {
		s.byPrincipal.Lock(c.Principal)
		defer s.byPrincipal.Unlock(c.Principal)
		s.byLog.Lock(c.Log)
		defer s.byLog.Unlock(c.Log)
	}
	s.Lock()
	defer s.Unlock()
	if s.closed != nil {
		return nil, nil, s.closed
	}
	s.deciding.Add(1)
	defer s.deciding.Done()

	command, _, err = s.set.Catalog.Plan(p) // the catalog may have changed during the wait
	switch {
	case command == nil || err != nil:
		return nil, nil, err
	case catalog.ChangedLog(command) != nil:
		log, err := s.commitLog(command, p)
		return command, log, err
	case command.GetDeleteLog() != nil:
		return command, nil, s.commitDeletion(command)
	}
	return command, nil, s.commitOne(command)
}

// unlocked runs work without the lock of the meta log, which the caller holds.
func (s *Server) unlocked(work func()) {
	s.Mutex.Unlock()
	defer s.Mutex.Lock()
	work()
}

// commitLog makes the partitions that a log lacks, and then commits the command of plan.
func (s *Server) commitLog(command *pb.Command, plan catalog.Plan) (*logset.Log, error) {
	if _, err := catalog.Encode(command); err != nil { // before any file is made
		return nil, err
	} else if err := s.refusal(); err != nil {
		return nil, err
	}
	c := catalog.ChangedLog(command)
	isNew := command.GetCreateLog() != nil
	if isNew {
		for s.newIDs[c.LogId] {
			c.LogId++
		}
		s.newIDs[c.LogId] = true
		defer delete(s.newIDs, c.LogId)
	}
	undo, err := s.addPartitions(c)
	s.dir.Space.NoteFailure(err)
	if err == nil {
		_, _, err = s.set.Catalog.Plan(plan) // another log may have taken the room
	}
	if c.LogId < s.set.Catalog.View().NextLogID { // a later log came first, and CreateLog would lower the next id
		command = &pb.Command{Command: &pb.Command_UpdateLog{UpdateLog: c}}
	}
	if err == nil {
		err = s.commitOne(command) // the commit point
	}
	if err != nil {
		undo(logs.NoSuchLog(c.Log))
		if isNew && storage.Failure(storage.MetaName, s.MetaLog) == nil { // otherwise the next Open may find the command
			s.unlocked(func() { s.discard(c.LogId) })
		}
		return nil, err
	}
	s.logs.Reconcile(s.set.Catalog.View(), nil, nil)
	return s.set.Get(c.Log)
}

// discard removes the files of a creation that has failed, since the next log may get a higher id.
func (s *Server) discard(id uint64) {
	if !s.dir.HasRecords(id) {
		s.dir.RemoveLog(id)
	}
}

// commitDeletion commits the command, and then removes the files. A full disk reverses that order.
func (s *Server) commitDeletion(command *pb.Command) error {
	c := command.GetDeleteLog()
	err := s.commitOne(command) // the commit point
	if reason.Of(err) == reason.NoSpace {
		s.logs.Remove(c.LogId)
		err = s.commitOne(command)
	}
	if reason.Of(err) == reason.UnknownOutcome { // the next Open may delete whatever is appended now
		s.logs.CloseLog(c.LogId, reason.New(reason.Failed, "log %s may have been deleted: restart the server", c.Log))
	} else if err == nil {
		s.logs.Reconcile(s.set.Catalog.View(), []uint64{c.LogId}, nil)
	}
	return err
}

func (s *Server) commitOne(command *pb.Command) error {
	payload, err := catalog.Encode(command)
	if err != nil {
		return err
	}
	return s.commit([][]byte{payload})
}
