package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"farm/fsm"
	"farm/internal/base/disk/datafolder"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/internal/chunk/transfer"
)

// verifyChunks reads the chunks that a state has in files, and returns the number of missing files.
// A node can stop before it has fetched a chunk, so a missing file is an error only if no other
// member can have it.
func verifyChunks(ctx context.Context, dir string, m *fsm.Machine) (lacking uint64, err error) {
	others, allKnown, err := chunksOfMembers(dir, m)
	if err != nil {
		return 0, err
	}
	files := chunkdir.In(dir)
	var damaged, lost uint64
	var damage, loss error // the last of each
	err = m.EachChunkFile(func(hashes []chunk.Hash) error {
		for _, h := range hashes {
			_, err := files.Read(h)
			switch {
			case err == nil:
				continue
			case errors.Is(err, fs.ErrNotExist):
				lacking++
			default:
				damaged++
				damage = err
			}
			if allKnown && !anyHas(others, h) {
				lost++
				loss = fmt.Errorf("%w: %w", err, transfer.Lost(h))
			}
		}
		return ctx.Err()
	})
	switch {
	case err != nil:
		return 0, err
	case lost > 0:
		return 0, fmt.Errorf("%w: lost chunks: %d, such as %w", fsm.ErrCorrupt, lost, loss)
	case damaged > 0:
		return 0, fmt.Errorf("%w: damaged files of chunks: %d, such as %w", fsm.ErrCorrupt, damaged, damage)
	}
	return lacking, nil
}

// chunksOfMembers returns the chunks of the nodes of a local farm. allKnown is false if a member
// may have its folder elsewhere.
func chunksOfMembers(dir string, m *fsm.Machine) (list []*chunkdir.Dir, allKnown bool, err error) {
	states, err := m.Snapshots().List()
	if err != nil || len(states) == 0 {
		return nil, false, err
	}
	members := states[0].Configuration.Servers
	parent := filepath.Join(dir, "..")
	// A single node has no other copies, and the folders of a remote farm are unknown.
	if len(members) == 1 || !datafolder.OfLocalFarm(parent) {
		return nil, len(members) == 1, nil
	}
	for _, s := range members {
		data := filepath.Join(parent, string(s.ID))
		if !datafolder.OfNode(data) {
			return nil, false, nil
		}
		list = append(list, chunkdir.In(data))
	}
	return list, true, nil
}

func anyHas(folders []*chunkdir.Dir, h chunk.Hash) bool {
	return slices.ContainsFunc(folders, func(d *chunkdir.Dir) bool {
		_, err := d.Read(h)
		return err == nil
	})
}
