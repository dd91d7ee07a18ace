package copies

import (
	"path/filepath"

	"farm/internal/base/disk/datafolder"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/scheduler/record"
)

// The nodes of a local or embedded farm are siblings: their data folders are in one folder, and
// have their IDs as names. They share one file for each chunk through hard links. Each node has its
// own name for the file, and removes only that name. Where a link fails, the bytes travel as
// between other nodes.

func (k *Keeper) farmFolder() string { return filepath.Dir(k.folder.Absolute()) }

func (k *Keeper) inLocalFarm() bool { return datafolder.OfLocalFarm(k.farmFolder()) }

// sibling returns the chunks of another node, or nil if that is no sibling of this one.
func (k *Keeper) sibling(id string) *chunkdir.Dir {
	data := filepath.Join(k.farmFolder(), id)
	if !record.ValidName(id) || !k.inLocalFarm() || !datafolder.OfNode(data) {
		return nil
	}
	return chunkdir.In(data)
}

// link shares files that the caller has checked.
func (k *Keeper) link(from *chunkdir.Dir, hashes []chunk.Hash) error {
	return k.write(hashes, 0, func() error { return k.dir.Link(from, hashes) }) // 0: a link needs no space
}

// linkFromSiblings shares the intact files that siblings have of the chunks, and returns the other
// chunks.
func (k *Keeper) linkFromSiblings(hashes []chunk.Hash) []chunk.Hash {
	for _, s := range k.sources() {
		from := k.sibling(s.ID)
		if from == nil {
			continue
		}
		var intact, rest []chunk.Hash
		for _, h := range hashes {
			if _, err := from.Read(h); err == nil {
				intact = append(intact, h)
			} else {
				rest = append(rest, h)
			}
		}
		if len(intact) > 0 && k.link(from, intact) == nil {
			hashes = rest
		}
	}
	return hashes
}
