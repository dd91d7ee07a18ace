package salvage

import (
	"context"
	"fmt"
	"slices"

	"farm/fsm"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
)

// chunkDirs has the chunks of all folders. It is the fsm.ChunkKeeper of the replay, and removes
// nothing.
type chunkDirs []*chunkdir.Dir

// Changed implements fsm.ChunkKeeper. It does nothing, because the folders must stay as they are.
func (chunkDirs) Changed(chunk.Hash) {}

// Replaced implements fsm.ChunkKeeper. It does nothing either.
func (chunkDirs) Replaced() {}

// Read implements fsm.ChunkKeeper. It returns the first intact copy.
func (dirs chunkDirs) Read(_ context.Context, h chunk.Hash) ([]byte, error) {
	for _, d := range dirs {
		if b, err := d.Read(h); err == nil {
			return b, nil
		}
	}
	return nil, fmt.Errorf("%w: none has an intact and readable copy of chunk %x: add the folders of the other nodes", ErrRefused, h)
}

// check returns ErrRefused if no folder has the file of a chunk that the state needs. It reads no
// file, so only Read notices damage.
func (dirs chunkDirs) check(ctx context.Context, machine *fsm.Machine) error {
	missing := 0
	var example chunk.Hash
	err := machine.EachChunkFile(func(hashes []chunk.Hash) error {
		for _, h := range hashes {
			if !dirs.have(h) {
				missing++
				example = h
			}
		}
		return ctx.Err()
	})
	if err == nil && missing > 0 {
		return fmt.Errorf("%w: chunks of files or large values are missing (%d, such as %x): add the folders of the other nodes", ErrRefused, missing, example)
	}
	return err
}

func (dirs chunkDirs) have(h chunk.Hash) bool {
	return slices.ContainsFunc(dirs, func(d *chunkdir.Dir) bool {
		_, exists := d.Size(h)
		return exists
	})
}
