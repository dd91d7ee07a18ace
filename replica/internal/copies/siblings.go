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
// own link to the file, and removes only that link. Where a link fails, the bytes travel as
// between other nodes.

// farmFolder returns the parent of the data folder of this node.
func (k *Keeper) farmFolder() string { return filepath.Dir(k.folder.Absolute()) }

func (k *Keeper) inLocalFarm() bool { return datafolder.OfLocalFarm(k.farmFolder()) }

// siblingChunks returns the folder with the chunks of another node, or nil if that node is no
// sibling.
func (k *Keeper) siblingChunks(id string) *chunkdir.Dir {
	dataFolder := filepath.Join(k.farmFolder(), id)
	if !record.ValidName(id) || !k.inLocalFarm() || !datafolder.OfNode(dataFolder) {
		return nil
	}
	return chunkdir.In(dataFolder)
}

// link adds hard links to files of a sibling. The caller must know that these files are intact.
func (k *Keeper) link(from *chunkdir.Dir, hashes []chunk.Hash) error {
	const size = 0 // a link needs no space
	return k.addFiles(hashes, size, func() error { return k.dir.Link(from, hashes) })
}

// linkFromSiblings links the chunks of which a sibling has an intact file, and returns the
// remaining chunks.
func (k *Keeper) linkFromSiblings(hashes []chunk.Hash) []chunk.Hash {
	for _, member := range k.otherMembers() {
		siblingDir := k.siblingChunks(member.ID)
		if siblingDir == nil {
			continue
		}
		var intact, rest []chunk.Hash
		for _, h := range hashes {
			if _, err := siblingDir.Read(h); err == nil {
				intact = append(intact, h)
			} else {
				rest = append(rest, h)
			}
		}
		if len(intact) > 0 && k.link(siblingDir, intact) == nil {
			hashes = rest
		}
	}
	return hashes
}
