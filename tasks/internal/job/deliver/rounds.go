package deliver

import (
	"cmp"
	"context"
	"fmt"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/tasks/internal/job/record"
)

// FilesOfRounds writes the bundles of one namespace of a loop into a folder, in their order. A
// later file replaces an earlier one. It calls written for each bundle that it has read completely.
func FilesOfRounds(ctx context.Context, farm record.Farm, list []*api.LoopFiles, path string, written func([]bundle.Entry)) error {
	dir, err := openOutDir(ctx, farm, path)
	if err != nil {
		return err
	}
	manifests := make([]*api.Manifest, len(list))
	for i, round := range list {
		manifests[i] = round.Files
	}
	r := transfer.NewReader(ctx, farm.Conn.GetChunks, manifests...)
	defer r.Close()
	for _, round := range list {
		var files *bundle.Reader
		if files, err = bundle.NewReader(r); err == nil {
			err = dir.Write(originOfRound(round), files)
		}
		if err != nil {
			break
		}
		written(files.Entries)
		r.Next()
	}
	done, flushErr := dir.Flush()
	farm.Payload.CountSaved(done.Files, done.Bytes)
	if err == nil && len(done.Conflicts) > 0 {
		err = fmt.Errorf("%w: %s has %d of them, such as %q", ErrFileConflict, path, len(done.Conflicts), done.Conflicts[0].Path())
	}
	return cmp.Or(flushErr, dir.Close(), err)
}

func originOfRound(round *api.LoopFiles) bundle.Origin {
	return bundle.Origin{Text: fmt.Sprint("round ", round.Round), Folder: fmt.Sprint(bundle.TaskPrefix, "round-", round.Round), Replaces: true}
}
