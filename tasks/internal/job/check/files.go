package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/payload"
)

// Limits of a map with input files.
const (
	// MaxFileInputs is the greatest number of inputs of a map with InputFiles.
	MaxFileInputs = 1_000_000
	// maxFileInputBytes is the greatest size of the JSON of these inputs together.
	maxFileInputBytes = 256 << 20
)

// InputFiles lists the inputs of a map in which each input has its own files. It is the type of
// Plan.Listed. The function Map.InputFiles names the files of one input.
type InputFiles struct {
	Inputs []json.RawMessage
	stored []int64 // for each input: the size of its bundle, or 0 if an earlier input has the same files
	Bytes  int64   // size of the bundles of all inputs
}

// All yields the inputs.
func (f *InputFiles) All(yield func(json.RawMessage, error) bool) {
	for _, in := range f.Inputs {
		if !yield(in, nil) {
			return
		}
	}
}

// listFiles reads all inputs, and checks their files without reading them.
func (m *Plan) listFiles(ctx context.Context) (*InputFiles, error) {
	inputs, stop := m.ReadInputs(ctx)
	defer stop()
	f, seen, size := &InputFiles{}, map[chunk.Hash]bool{}, 0
	for {
		input, err := inputs.Next(ctx, nil)
		if input == nil || err != nil {
			return f, err
		}
		size += len(input)
		if len(f.Inputs) == MaxFileInputs || size > maxFileInputBytes {
			return nil, fmt.Errorf("%w: a map with input files can have %d inputs with %d MiB of JSON: divide it, or %s",
				conn.ErrLimit, MaxFileInputs, maxFileInputBytes>>20, payload.UseGrantedFolder)
		}
		position := uint64(len(f.Inputs))
		p, entries, err := m.ScanInput(position, input)
		if err == nil {
			err = m.checkInput(position, input)
		}
		if err != nil {
			return nil, err
		}
		var stored int64
		if p != nil {
			if key := hashOfNames(entries); !seen[key] {
				seen[key], stored = true, p.Size
			}
			f.Bytes += p.Size
		}
		f.Inputs, f.stored = append(f.Inputs, input), append(f.stored, stored)
	}
}

func hashOfNames(entries []bundle.Entry) chunk.Hash {
	var names []byte
	for _, e := range entries {
		names = append(append(names, e.Name...), 0)
	}
	return chunk.HashOf(names)
}

// ScanInput lists the files of an input, which travel as one archive, the bundle. It returns the
// parcel that can upload this bundle, and the entries of the bundle. Both are nil if the input has
// no files to send.
func (m *Plan) ScanInput(position uint64, input json.RawMessage) (*payload.Parcel, []bundle.Entry, error) {
	what := "the files of " + warning.InputName(position)
	paths, err := m.InputFiles(input)
	if err != nil {
		return nil, nil, conn.Invalid(fmt.Errorf("%s: %w", what, err))
	}
	if len(paths) == 0 || m.Here { // with Here, no files travel
		return nil, nil, nil
	}
	sources := make([]bundle.Source, len(paths))
	for i, name := range paths {
		if !filepath.IsLocal(name) {
			return nil, nil, fmt.Errorf("%w: %s: the path %q leads outside the folder of the inputs: use a relative path without \"..\", or let a command read it where it is, with --here", conn.ErrInvalid, what, name)
		}
		if sources[i], err = m.Supplied.Source(path.Clean(filepath.ToSlash(name)), filepath.Join(m.InputDir, name)); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	p, err := payload.ScanParcel(what, sources, m.Attributes)
	if err != nil {
		return nil, nil, err
	}
	entries := p.List.Entries()
	if err := bundle.CheckApart(entries, m.Attachments.Shared); err != nil {
		return nil, nil, conn.Invalid(fmt.Errorf("%s: %w", what, err))
	}
	return p, entries, payload.Content{Grants: m.Grants}.CheckGrants(entries)
}

// checkSpace returns ErrLimit if the farm cannot store the files that the job does not have yet.
// With Reuse, the files of the inputs do not count, because a reused input sends none. They do
// count for a stage of a pipeline, which sends them anyway.
func (m *Plan) checkSpace(ctx context.Context) error {
	if m.Listed == nil && len(m.Attachments.Parcels) == 0 {
		return nil
	}
	var bytes int64
	var stored []int64
	if m.Listed != nil && (!m.Reuse || m.Spec.IsStage()) {
		stored = m.Listed.stored
	}
	switch job, err := m.farm.Job(ctx, m.ID); {
	case err == nil: // a continued job has the shared files, and the files of its first inputs
		stored = stored[min(job.Inputs, uint64(len(stored))):]
	case !errors.Is(err, conn.ErrNotFound):
		return err
	default:
		if bytes, err = m.farm.Payload.MissingBytes(ctx, m.Attachments.Parcels); err != nil {
			return err
		}
	}
	for _, n := range stored {
		bytes += n
	}
	return m.farm.Payload.CheckSpace(ctx, bytes)
}

// followJob adopts two choices of a continued job, because its tasks and their bundles must stay
// the same: whether files keep their modes and times, and how created files are kept.
func (m *Plan) followJob(ctx context.Context) error {
	job, err := m.farm.Job(ctx, m.ID)
	if errors.Is(err, conn.ErrNotFound) {
		m.Attributes = true // the job is new, and new jobs keep modes and times
		return nil
	}
	if err != nil {
		return err
	}
	m.Attributes = job.Spec.GetFileAttributes()
	// A job keeps its created files on request (the field KeepFiles), or by default.
	jobKeeps, mapKeeps := job.Spec.KeepsFiles(), m.Spec.KeepsFiles()
	switch {
	case jobKeeps && !mapKeeps:
		return fmt.Errorf("%w: %s, but with different choice of keeping output files: %s", conn.ErrConflict, warning.ExistingID("job", m.ID, job.State), warning.AnotherID)
	case jobKeeps && job.Spec.KeepFiles != m.Spec.KeepFiles:
		// Both keep files, but only one of them on request. The map follows the job.
		followed := *m.Map
		followed.Spec = proto.CloneOf(m.Spec)
		followed.Spec.KeepFiles = job.Spec.KeepFiles
		m.Map = &followed
	}
	return nil
}
