package copies

import (
	"fmt"
	"slices"
	"time"

	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// The clients and workers of a local farm share a disk with its nodes. Instead of sending a chunk,
// they stage it: they write a temporary file into the leader's folder, and send only its name.

// maxStagedAge is the age at which the node removes a staged file. A sender that is only slow then
// sends the bytes instead.
const maxStagedAge = 30 * time.Second

// LocalFolder returns the folder of the local farm that has the files of this node, or "".
func (k *Keeper) LocalFolder() string {
	if !k.inLocalFarm() {
		return ""
	}
	return k.farmFolder()
}

// PrepareStaging reports whether a sender may stage chunks in the folder of this node now. If so,
// it has created that folder.
func (k *Keeper) PrepareStaging() bool {
	return k.LocalFolder() != "" && k.folder.CheckSpaceForChunks(uploadWindow) == nil && k.dir.Create() == nil
}

// FindStaged returns the chunks in the staged files of one message. It loads the bytes of only
// those chunks that belong into the log, and the others stay in their files. The function inLog
// decides that from the size of a chunk, and can call beginning to get its first bytes.
func (k *Keeper) FindStaged(names []string, inLog func(size int, beginning func() []byte) bool) (chunks []chunk.Chunk, err error) {
	if len(names) > 0 && k.LocalFolder() == "" {
		return nil, fmt.Errorf("node %s does not belong to a local farm", k.store.ID)
	}
	size := 0
	var buffer []byte // for the beginning of each chunk
	for _, name := range names {
		c, err := k.dir.FindStaged(name)
		if err != nil {
			return nil, err
		}
		size += c.Size()
		if size > transfer.MaxMessageBytes {
			return nil, fmt.Errorf("the staged files of a message have more than %d bytes", transfer.MaxMessageBytes)
		}
		beginning := func() []byte {
			buffer = slices.Grow(buffer[:0], chunk.MinFirstBytes)
			buffer = buffer[:min(c.Size(), chunk.MinFirstBytes)]
			err = k.dir.PeekStaged(c, buffer) // checked below
			return buffer
		}
		if inLog(c.Size(), beginning) {
			c, err = k.dir.ReadStaged(c)
		}
		if err != nil {
			return nil, err
		}
		chunks = append(chunks, c)
	}
	return chunks, nil
}

// SelectFiles separates the chunks that the state has in files from the others, and keeps their
// order.
func (k *Keeper) SelectFiles(hashes []chunk.Hash) (inFiles, others []chunk.Hash) {
	for batch := range slices.Chunk(hashes, hashesPerView) {
		sizes := k.fileSizes(batch) // empty if the node stops
		for i, h := range batch {
			if i < len(sizes) && sizes[i] > 0 {
				inFiles = append(inFiles, h)
			} else {
				others = append(others, h)
			}
		}
	}
	return inFiles, others
}
