package send

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// A map can write its files over those of its inputs. When it is continued, these inputs differ
// from the ones in the job. They count as the same if each of their files is exactly what their own
// task has created.

// recordSent remembers which files the accepted tasks of the group have received, so that the files
// that they create may overwrite these.
func (s *fileSender) recordSent() {
	var sent bundle.Sent
	for i, parcel := range s.parcels {
		if parcel != nil && s.plan.Spec.KeepsFiles() {
			sent.Add(s.calls[i].GetSubmit().Id, parcel.List)
		}
	}
	sent.Record()
}

// compareGroup submits a group of tasks that the job already has, so that the farm only compares
// them. parcels are those of the group's inputs that have files.
func (s *fileSender) compareGroup(ctx context.Context, parcels []*payload.Parcel) error {
	ignore := func(int, *api.Reply) {}
	err := s.farm.Payload.DoAll(ctx, s.calls, parcels, ignore)
	// Only a job that keeps its created files can have overwritten its inputs. With Supplied, this
	// process is a server, which must not look at its own files for a caller.
	if !s.plan.Spec.KeepsFiles() || s.plan.Supplied != nil || !errors.Is(err, conn.ErrConflict) {
		return err
	}
	// Find the conflicting inputs one by one, and excuse each that its own task has edited.
	for i := range s.calls {
		err := s.farm.Payload.DoAll(ctx, s.calls[i:i+1], parcels, ignore)
		edited := errors.Is(err, conn.ErrConflict) && s.editedInPlace(ctx, s.calls[i].GetSubmit(), s.parcels[i])
		if err == nil || edited {
			continue
		}
		if failed, ok := errors.AsType[*conn.CallError](err); ok {
			failed.Index = i
		}
		return err
	}
	return nil
}

// editedInPlace reports whether a submission differs from the existing task only by that task's own
// files. parcel can be nil.
func (s *fileSender) editedInPlace(ctx context.Context, msg *api.Submit, parcel *payload.Parcel) bool {
	r, err := s.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: msg.Id}}}, conn.ShortCall)
	if err != nil || parcel == nil {
		return false
	}
	stored := r.GetWork().GetWork()
	if !slices.Equal(stored.GetEnv(), msg.Work.Env) || !maps.Equal(stored.GetArgs(), msg.Work.Args) || !slices.Equal(stored.GetArgv(), msg.Work.Argv) {
		return false
	}
	task, err := s.farm.Task(ctx, msg.Id)
	if err != nil || !record.HasEnded(task) {
		return false
	}
	var outcome read.Result // of the task, or of its newest retry
	err = outcome.Follow(ctx, read.Input{Task: task, Of: 1, Retries: s.opened.Retries}, s.farm.WaitTask)
	if err != nil || outcome.State != record.Succeeded || outcome.Created == nil {
		return false
	}
	created, err := s.hashFiles(ctx, outcome.Created)
	if err != nil {
		return false
	}
	for _, entry := range parcel.List.Entries() {
		sum, err := hashFile(filepath.Join(s.plan.InputDir, filepath.FromSlash(entry.Name)))
		if err != nil || sum != created[entry.Name] {
			return false
		}
	}
	return true
}

// hashFiles returns the hash of each file of a stored bundle, by name.
func (s *fileSender) hashFiles(ctx context.Context, m *api.Manifest) (map[string]chunk.Hash, error) {
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, m)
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
