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
			// && stops the search once the consumer has enough.
			_ = s.searchKind(ctx, kinds.Command) && s.searchKind(ctx, kinds.Program)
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
	needs := []string{kinds.Of(string(kind), "").Capability("")}
	for from := ""; ; {
		q := &api.ListTasks{State: record.Succeeded, Needs: needs, Brief: true, Limit: record.MaxPage, From: from}
		r, _ := s.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListTasks{ListTasks: q}}, false) // an error gives an empty last page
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
	var bundles, beginnings []*api.Manifest
	for _, t := range page {
		if m := t.Files; len(m.GetHashes()) >= chunk.HashBytes {
			bundles, beginnings = append(bundles, m), append(beginnings, &api.Manifest{Size: m.Size, Hashes: m.Hashes[:chunk.HashBytes]})
		}
	}
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, beginnings...)
	defer r.Close()
	for _, m := range bundles {
		files, err := bundle.NewReader(r)
		goOn := true
		switch {
		case err == nil && !s.wanted(files.Entries):
			// The first chunk has all names, and none is wanted.
		case len(m.Hashes) > chunk.HashBytes: // the bundle has further chunks
			goOn = s.searchWhole(ctx, m)
		case err == nil:
			goOn = s.yield(files)
		}
		if !goOn {
			return false
		}
		r.Next()
	}
	return true
}

func (s productSearch) searchWhole(ctx context.Context, m *api.Manifest) bool {
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, m)
	defer r.Close()
	files, err := bundle.NewReader(r)
	return err != nil || !s.wanted(files.Entries) || s.yield(files)
}
