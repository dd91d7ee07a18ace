package tasks

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/tasks/internal/conn"
)

// A map can write its files over those of its inputs. When it is continued, these inputs differ from the ones in
// the job. They count as the same if each of their files is exactly what their own task has created.

// compareGroup makes the calls of a group whose tasks exist. parcels are those of its inputs that have files.
func (s *fileSender) compareGroup(ctx context.Context, parcels []*parcel) error {
	ignore := func(int, *api.Reply) {}
	err := s.c.doAllAttached(ctx, s.calls, parcels, ignore)
	if !s.spec.KeepFiles || s.spec.Supplied != nil || !errors.Is(err, ErrConflict) {
		return err
	}
	for i := range s.calls {
		err := s.c.doAllAttached(ctx, s.calls[i:i+1], parcels, ignore)
		if err == nil || errors.Is(err, ErrConflict) && s.editedInPlace(ctx, s.calls[i].GetSubmit(), s.parcels[i]) {
			continue
		}
		if failed, ok := errors.AsType[*conn.CallError](err); ok {
			failed.Index = i
		}
		return err
	}
	return nil
}

// editedInPlace reports whether a submission differs from the existing task only by that task's own files. p can be nil.
func (s *fileSender) editedInPlace(ctx context.Context, asked *api.Submit, p *parcel) bool {
	old, err := s.c.TaskInput(ctx, asked.Id)
	if err != nil || p == nil || !maps.Equal(old.Env, variables(asked.Work.Env)) || !maps.Equal(old.Args, asked.Work.Args) ||
		!slices.Equal(slices.Concat(old.Command, old.Argv), asked.Work.Argv) {
		return false
	}
	i, err := s.c.Get(ctx, asked.Id)
	if err != nil || !i.State.Final() {
		return false
	}
	var end inputEnd
	_, _, err = s.c.taskResults(ctx, i, nil, func(x inputEnd) bool {
		end = x
		return true
	})
	if err != nil || end.State != Succeeded || end.created == nil {
		return false
	}
	created, err := s.c.hashFiles(ctx, end.created)
	return err == nil && !slices.ContainsFunc(p.list.Entries(), func(e bundle.Entry) bool {
		sum, err := hashFile(filepath.Join(s.spec.InputDir, filepath.FromSlash(e.Name)))
		return err != nil || sum != created[e.Name]
	})
}

// hashFiles returns the hash of each file of a stored bundle, by name.
func (c *Client) hashFiles(ctx context.Context, m *api.Manifest) (map[string]chunk.Hash, error) {
	r := transfer.NewReader(ctx, c.getChunks, m)
	defer r.Close()
	files, err := bundle.NewReader(r)
	if err != nil {
		return nil, err
	}
	sums := map[string]chunk.Hash{}
	return sums, files.Each(func(e bundle.Entry, content io.Reader) (err error) {
		sums[e.Name], err = hashStream(content)
		return err
	})
}

func hashFile(path string) (chunk.Hash, error) {
	f, err := os.Open(path)
	if err != nil {
		return chunk.Hash{}, err
	}
	defer f.Close()
	return hashStream(f)
}

func hashStream(r io.Reader) (chunk.Hash, error) {
	h := sha256.New()
	_, err := io.Copy(h, r)
	return chunk.Hash(h.Sum(nil)), err
}
