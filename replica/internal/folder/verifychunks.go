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
// A damaged file is always an error. But a node can stop before it has fetched a chunk, so a
// missing file is an error only if no other member can have it.
func verifyChunks(ctx context.Context, dir string, machine *fsm.Machine) (lacking uint64, err error) {
	memberDirs, allKnown, err := chunkDirsOfMembers(dir, machine)
	if err != nil {
		return 0, err
	}
	files := chunkdir.In(dir)
	var damaged, lost uint64
	var lastDamage, lastLoss error
	err = machine.EachChunkFile(func(hashes []chunk.Hash) error {
		for _, h := range hashes {
			_, err := files.Read(h)
			switch {
			case err == nil:
				continue
			case errors.Is(err, fs.ErrNotExist):
				lacking++
			default:
				damaged++
				lastDamage = err
			}
			// This node has no intact file. The chunk is lost if no other member has one either.
			if allKnown && !anyHas(memberDirs, h) {
				lost++
				lastLoss = fmt.Errorf("%w: %w", err, transfer.Lost(h))
			}
		}
		return ctx.Err()
	})
	switch {
	case err != nil:
		return 0, err
	case lost > 0:
		return 0, fmt.Errorf("%w: lost chunks: %d, such as %w", fsm.ErrCorrupt, lost, lastLoss)
	case damaged > 0:
		return 0, fmt.Errorf("%w: damaged files of chunks: %d, such as %w", fsm.ErrCorrupt, damaged, lastDamage)
	}
	return lacking, nil
}

// chunkDirsOfMembers returns the folders with the chunks of all nodes, if the node in dir belongs
// to a local farm. allKnown is false if a member may have its folder elsewhere.
func chunkDirsOfMembers(dir string, machine *fsm.Machine) (dirs []*chunkdir.Dir, allKnown bool, err error) {
	// The state on disk is the only snapshot, and its description lists the members.
	states, err := machine.Snapshots().List()
	if err != nil || len(states) == 0 {
		return nil, false, err
	}
	members := states[0].Configuration.Servers
	if len(members) == 1 {
		return nil, true, nil // a single node has no other copies
	}
	parent := filepath.Join(dir, "..")
	if !datafolder.OfLocalFarm(parent) {
		return nil, false, nil // the other members can be on other machines
	}
	for _, member := range members {
		dataFolder := filepath.Join(parent, string(member.ID))
		if !datafolder.OfNode(dataFolder) {
			return nil, false, nil
		}
		dirs = append(dirs, chunkdir.In(dataFolder))
	}
	return dirs, true, nil
}

// anyHas reports whether one of the folders has an intact file of a chunk.
func anyHas(folders []*chunkdir.Dir, h chunk.Hash) bool {
	return slices.ContainsFunc(folders, func(d *chunkdir.Dir) bool {
		_, err := d.Read(h)
		return err == nil
	})
}
