package deliver

import (
	"context"
	"iter"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// A created file must not overwrite a file of the user, but it may replace a product: a file that
// an earlier task has created. This file lets a bundle.OutDir search the stored bundles of earlier
// tasks for such files.

// openOutDir opens a folder for created files. The caller must close it.
func openOutDir(ctx context.Context, farm record.Farm, path string) (*bundle.OutDir, error) {
	dir, err := bundle.OpenOutDir(path, credential.PossiblePlaces()...)
	if err != nil {
		return nil, err
	}
	dir.Overwrite = bundle.Overwrites(ctx)
	dir.Products = func(wanted func([]bundle.Entry) bool) iter.Seq[*bundle.Reader] {
		return func(yield func(*bundle.Reader) bool) {
			s := productSearch{farm: farm, wanted: wanted, yield: yield}
			if more := s.searchKind(ctx, kinds.Command); more {
				s.searchKind(ctx, kinds.Program)
			}
		}
	}
	return dir, nil
}

// productSearch implements bundle.Products. It skips whatever it cannot read, for example for lack
// of a right. A file that it misses is a conflict, which loses nothing. Its methods return false
// once the consumer wants no more bundles.
type productSearch struct {
	farm   record.Farm
	wanted func([]bundle.Entry) bool
	yield  func(*bundle.Reader) bool
}

// searchKind yields the bundles of the successful tasks of one kind, the newest first.
func (s productSearch) searchKind(ctx context.Context, kind kinds.Name) bool {
	// The tasks of a kind are those that need its capability.
	needs := []string{kinds.Of(string(kind), "").Capability("")}
	for from := ""; ; {
		q := &api.ListTasks{State: record.Succeeded, Needs: needs, Brief: true, Limit: record.MaxPage, From: from}
		r, _ := s.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListTasks{ListTasks: q}}, conn.ShortCall) // an error gives an empty last page
		if !s.searchPage(ctx, r.GetTasks().GetTasks()) {
			return false
		}
		from = r.GetTasks().GetNext()
		if from == "" {
			return true
		}
	}
}

// searchPage downloads the first chunk of each bundle, which usually has all its names, and the
// rest only if it is wanted.
func (s productSearch) searchPage(ctx context.Context, page []*api.Task) bool {
	var bundles, firstChunks []*api.Manifest
	for _, t := range page {
		if manifest := t.Files; len(manifest.GetHashes()) >= chunk.HashBytes {
			bundles = append(bundles, manifest)
			firstChunks = append(firstChunks, &api.Manifest{Size: manifest.Size, Hashes: manifest.Hashes[:chunk.HashBytes]})
		}
	}
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, firstChunks...)
	defer r.Close()
	for _, manifest := range bundles {
		files, err := bundle.NewReader(r)
		more := true
		switch {
		case err == nil && !s.wanted(files.Entries):
			// The first chunk has all names, and none is wanted.
		case len(manifest.Hashes) > chunk.HashBytes: // the bundle has further chunks
			more = s.searchWhole(ctx, manifest)
		case err == nil:
			more = s.yield(files)
		}
		if !more {
			return false
		}
		r.Next()
	}
	return true
}

// searchWhole downloads a whole bundle, and yields it if it is wanted.
func (s productSearch) searchWhole(ctx context.Context, m *api.Manifest) bool {
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, m)
	defer r.Close()
	files, err := bundle.NewReader(r)
	if err != nil || !s.wanted(files.Entries) {
		return true
	}
	return s.yield(files)
}

// Entries returns the index of a bundle. It tries the first chunk, which usually has all names.
func Entries(ctx context.Context, farm record.Farm, files *api.PassedFiles) (entries []bundle.Entry, err error) {
	firstChunk := &api.Manifest{Size: files.Bundle.Size, Hashes: files.Bundle.Hashes[:chunk.HashBytes]}
	for _, manifest := range []*api.Manifest{firstChunk, files.Bundle} {
		r := transfer.NewReader(ctx, farm.Conn.GetChunks, manifest)
		var index *bundle.Reader
		index, err = bundle.NewReader(r)
		_ = r.Close() // only the index was needed
		if err == nil {
			index.Omit(files.Without)
			return index.Entries, nil
		}
	}
	return nil, err
}
