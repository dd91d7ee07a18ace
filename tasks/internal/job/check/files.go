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
	Inputs      []json.RawMessage
	bundleSizes []int64 // for each input: the size of its bundle, or 0 if an earlier input has the same files
	Bytes       int64   // size of the bundles of all inputs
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
func (p *Plan) listFiles(ctx context.Context) (*InputFiles, error) {
	inputs, stop := p.ReadInputs(ctx)
	defer stop()
	listed := &InputFiles{}
	seen := map[chunk.Hash]bool{} // the bundles so far, by the names of their files
	jsonBytes := 0
	for {
		input, err := inputs.Next(ctx, nil /* timeout */)
		if input == nil || err != nil {
			return listed, err
		}
		jsonBytes += len(input)
		if len(listed.Inputs) == MaxFileInputs || jsonBytes > maxFileInputBytes {
			return nil, fmt.Errorf("%w: a map with input files can have %d inputs with %d MiB of JSON: divide it, or %s",
				conn.ErrLimit, MaxFileInputs, maxFileInputBytes>>20, payload.UseGrantedFolder)
		}
		position := uint64(len(listed.Inputs))
		parcel, entries, err := p.ScanInput(position, input)
		if err == nil {
			err = p.checkInput(position, input)
		}
		if err != nil {
			return nil, err
		}
		var bundleSize int64
		if parcel != nil {
			if key := hashOfNames(entries); !seen[key] {
				seen[key] = true
				bundleSize = parcel.Size
			}
			listed.Bytes += parcel.Size
		}
		listed.Inputs = append(listed.Inputs, input)
		listed.bundleSizes = append(listed.bundleSizes, bundleSize)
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
func (p *Plan) ScanInput(position uint64, input json.RawMessage) (*payload.Parcel, []bundle.Entry, error) {
	what := "the files of " + warning.InputName(position)
	paths, err := p.InputFiles(input)
	if err != nil {
		return nil, nil, conn.Invalid(fmt.Errorf("%s: %w", what, err))
	}
	if len(paths) == 0 || p.Here { // with Here, no files travel
		return nil, nil, nil
	}
	sources := make([]bundle.Source, len(paths))
	for i, name := range paths {
		if !filepath.IsLocal(name) {
			return nil, nil, fmt.Errorf("%w: %s: the path %q leads outside the folder of the inputs: use a relative path without \"..\", or let a command read it where it is, with --here", conn.ErrInvalid, what, name)
		}
		if sources[i], err = p.Supplied.Source(path.Clean(filepath.ToSlash(name)), filepath.Join(p.InputDir, name)); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	parcel, err := payload.ScanParcel(what, sources, p.Attributes)
	if err != nil {
		return nil, nil, err
	}
	entries := parcel.List.Entries()
	if err := bundle.CheckApart(entries, p.Attachments.Shared); err != nil {
		return nil, nil, conn.Invalid(fmt.Errorf("%s: %w", what, err))
	}
	return parcel, entries, payload.Content{Grants: p.Grants}.CheckGrants(entries)
}

// checkSpace returns ErrLimit if the farm cannot store the files that the job does not have yet.
// With Reuse, the files of the inputs do not count, because a reused input sends none. They do
// count for a stage of a pipeline, which sends them anyway.
func (p *Plan) checkSpace(ctx context.Context) error {
	if p.Listed == nil && len(p.Attachments.Parcels) == 0 {
		return nil
	}
	var needed int64
	var bundleSizes []int64
	if p.Listed != nil && (!p.Reuse || p.Spec.IsStage()) {
		bundleSizes = p.Listed.bundleSizes
	}
	switch job, err := p.farm.Job(ctx, p.ID); {
	case err == nil: // a continued job has the shared files, and the files of its first inputs
		bundleSizes = bundleSizes[min(job.Inputs, uint64(len(bundleSizes))):]
	case errors.Is(err, conn.ErrNotFound): // a new job needs the program and the shared files too
		if needed, err = p.farm.Payload.MissingBytes(ctx, p.Attachments.Parcels); err != nil {
			return err
		}
	default:
		return err
	}
	for _, n := range bundleSizes {
		needed += n
	}
	return p.farm.Payload.CheckSpace(ctx, needed)
}

// adoptFileSettings adopts two choices of a continued job, because its tasks and their bundles must
// stay the same: whether files keep their modes and times, and how created files are kept.
func (p *Plan) adoptFileSettings(ctx context.Context) error {
	job, err := p.farm.Job(ctx, p.ID)
	if errors.Is(err, conn.ErrNotFound) {
		p.Attributes = true // the job is new, and new jobs keep modes and times
		return nil
	}
	if err != nil {
		return err
	}
	p.Attributes = job.Spec.GetFileAttributes()
	// A job keeps its created files on request (the field KeepFiles), or by default.
	jobKeeps, mapKeeps := job.Spec.KeepsFiles(), p.Spec.KeepsFiles()
	switch {
	case jobKeeps && !mapKeeps:
		return fmt.Errorf("%w: %s, but with different choice of keeping output files: %s", conn.ErrConflict, warning.ExistingID("job", p.ID, job.State), warning.AnotherID)
	case jobKeeps && job.Spec.KeepFiles != p.Spec.KeepFiles:
		// Both keep files, but only one of them on request. The map follows the job.
		followed := *p.Map
		followed.Spec = proto.CloneOf(p.Spec)
		followed.Spec.KeepFiles = job.Spec.KeepFiles
		p.Map = &followed
	}
	return nil
}
