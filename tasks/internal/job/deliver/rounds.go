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
	for i, x := range list {
		manifests[i] = x.Files
	}
	r := transfer.NewReader(ctx, farm.Conn.GetChunks, manifests...)
	defer r.Close()
	for _, x := range list {
		var files *bundle.Reader
		if files, err = bundle.NewReader(r); err == nil {
			err = dir.Write(originOfRound(x), files)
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

func originOfRound(x *api.LoopFiles) bundle.Origin {
	return bundle.Origin{Text: fmt.Sprint("round ", x.Round), Folder: fmt.Sprint(bundle.TaskPrefix, "round-", x.Round), Replaces: true}
}
