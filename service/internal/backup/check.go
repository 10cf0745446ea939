package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// This file checks that a restore would get the pieces that the store has accepted.

// check checks the piece that the writer has just stored.
func (w *Writer) check(ctx context.Context, piece *pb.BackupPiece) error {
	if w.Trust {
		return nil
	}
	s := w.series
	err := s.compare(ctx, s.last, piece)
	if reason.Of(err) == reason.Corrupt {
		// Without that piece, the series still ends with a good one.
		return errors.Join(reason.New(reason.Corrupt, "the store has accepted %s, and does not return the same bytes: it loses or changes objects", s.name(s.last)),
			s.store.Delete(ctx, s.name(s.last)))
	}
	if err != nil || w.probed {
		return err
	}
	err = s.probe(ctx, piece)
	w.probed = err == nil
	return err
}

// compare returns an error unless the store has want as the piece with that number.
func (s *series) compare(ctx context.Context, number uint64, want *pb.BackupPiece) error {
	has, err := s.get(ctx, number)
	if err != nil || bytes.Equal(has.Stored.Cursor, want.Cursor) && bytes.Equal(has.Stored.Data, want.Data) {
		return err
	}
	return reason.New(reason.Conflict, "another backup has written %s: run only one for each destination", has.Name)
}

// probe checks that the store lists the last piece, and refuses to replace it. It leaves no other object.
func (s *series) probe(ctx context.Context, last *pb.BackupPiece) error {
	name := s.name(s.last)
	listed, err := list(ctx, s.store, s.name(s.last-1))
	if err != nil {
		return err
	}
	if len(listed) == 0 || listed[0].id != s.id || listed[0].last < s.last {
		return fmt.Errorf("the store has accepted %s, and does not list it: a restore would not find it", name)
	}
	// Any refusal will do. A server may also end the connection, or limit the writes of one key.
	if _, err := s.store.Put(ctx, name, encode(last), ""); err == nil {
		return errors.New("the store ignores the condition If-None-Match of a put, so two backups at once would damage the series: " +
			"use another store, or pass --trust-store and never run two")
	}
	return nil
}
