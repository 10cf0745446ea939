package census

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/segment"
)

// KeyUse is a key, and the data that needs it.
type KeyUse struct {
	_        struct{}    `doc:"a key, or all that is not encrypted"`
	Key      string      `json:"key" doc:"its id, or \"none\""`
	Records  int64       `json:"records" doc:"how many records have it"`
	First    segment.LSN `json:"first,omitempty" doc:"the first of them"`
	Last     segment.LSN `json:"last,omitempty" doc:"the last of them"`
	Metas    int64       `json:"metas" doc:"how many metas have it"`
	Files    []string    `json:"files,omitempty" doc:"the snapshot files and quarantined files that have it, and FRONT if Open asks for it"`
	Number   *int        `json:"number,omitempty" doc:"with -keys: its place among the keys in FILE, from 1; 0: FILE lacks it"`
	Encrypts bool        `json:"encrypts,omitempty" doc:"with -keys, true: it is the last key in FILE"`
}

// IsMissing reports whether there is a key file that lacks the key.
func (use KeyUse) IsMissing() bool { return use.Number != nil && *use.Number == 0 }

// NoKey is the Key of all that is not encrypted.
const NoKey = "none"

// keyCounter is the state of [Keys].
type keyCounter struct {
	log    content.Log
	given  []segment.KeyID // the keys in the file
	onLost func(logdir.Piece) error

	uses []*KeyUse // in the order of their first use
	byID map[segment.KeyID]*KeyUse
}

// Keys reads the whole log, and returns the keys that it uses or that the key file has. It decrypts the data of
// the keys in that file. onLost gets each range that is damaged or not authentic, and its error ends the count.
func Keys(ctx context.Context, log content.Log, show progress.Display, onLost func(logdir.Piece) error) ([]*KeyUse, error) {
	s, err := log.Examine()
	if err != nil {
		return nil, err
	}
	given, err := log.Keys.IDs()
	if err != nil {
		return nil, err
	}
	c := &keyCounter{log: log, given: given, onLost: onLost, byID: map[segment.KeyID]*KeyUse{}}
	if err := c.countPieces(ctx, s, show); err != nil {
		return nil, err
	}
	if err := c.countFiles(s); err != nil {
		return nil, err
	}
	for _, id := range given {
		c.useOf(id)
	}
	return c.uses, nil
}

// useOf returns the use of a key, and adds it if there is none yet.
func (c *keyCounter) useOf(id segment.KeyID) *KeyUse {
	use := c.byID[id]
	if use == nil {
		use = &KeyUse{Key: id.String()}
		if number := 1 + slices.Index(c.given, id); id == 0 {
			use.Key = NoKey
		} else if c.log.Keys.HasKeys() {
			use.Number = &number
			use.Encrypts = id == c.given[len(c.given)-1]
		}
		c.uses = append(c.uses, use)
		c.byID[id] = use
	}
	return use
}

// checks reports whether the census decodes the data of that key.
func (c *keyCounter) checks(use *KeyUse) bool { return c.log.Keys.HasKeys() && !use.IsMissing() }

func (c *keyCounter) countPieces(ctx context.Context, s *logdir.Survey, show progress.Display) error {
	bar := show.Start("keys", s.LiveSize())
	defer bar.End()
	onGroup := func(_ segment.Group, before int64) { bar.At(before) }
	for p, err := range s.Pieces(ctx, logdir.ReadOptions{Truncated: true, Rescue: true, OnGroup: onGroup}) {
		if err == nil && (p.Kind == logdir.Record || p.Kind == logdir.Meta) {
			p, err = c.countPiece(p)
		}
		if err == nil && p.Kind == logdir.Lost {
			err = c.onLost(p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// countPiece counts a record or a meta. It returns a lost piece if it finds that p is not authentic.
func (c *keyCounter) countPiece(p logdir.Piece) (logdir.Piece, error) {
	use := c.useOf(keyring.KeyOf(p.Stored()))
	if p.Kind == logdir.Meta {
		use.Metas++
	} else {
		use.Records++
		use.First = cmp.Or(use.First, p.LSN)
		use.Last = p.LSN
	}
	if !c.checks(use) {
		return p, nil
	}
	return c.log.Keys.DecodeOrLose(p)
}

// countFiles counts FRONT, the snapshot files of etcdraft, and quarantined files.
func (c *keyCounter) countFiles(log *logdir.Survey) error {
	if log.Front.Key != 0 {
		use := c.useOf(log.Front.Key)
		use.Files = append(use.Files, segment.FrontName)
	}
	names, err := c.log.FS.List(c.log.Path)
	for _, name := range names {
		if err == nil && (raftfile.IsName(name) || raftfile.IsGroupName(name)) {
			err = c.countSnapshot(name)
		}
		if err == nil && filepath.Ext(name) == segment.QuarantinedExt {
			err = c.countQuarantined(name)
		}
	}
	return err
}

func (c *keyCounter) countSnapshot(name string) error {
	f := content.OpenSnapshot(c.log.Config(), name)
	defer f.Close()
	file, err := f.Bytes()
	if err != nil {
		return err
	}
	label, data := raftfile.Encoded(file)
	use := c.useOf(codec.KeyOfFile(data))
	use.Files = append(use.Files, name)
	if data != nil && c.checks(use) {
		_, err = c.log.Keys.Codec().DecodeFile(label, data)
		if err != nil {
			return fmt.Errorf("%s: %w", f.Path, err)
		}
	}
	return nil
}
