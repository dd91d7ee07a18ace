package scheduler

import (
	"errors"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// From the level ChunkFiles on, the bytes of a large chunk are in a file on each node, and the state has only its size.
// References and leases are the same as for other chunks. Step never reads such a file, because a node can lack it.
//
//	pf/<hash>   the size of a chunk in a file; it replaces the record p/<hash>
//	pf          the fence
//
// The nodes store the file before the leader proposes its Upload. The upload has a ticket, and the state refuses tickets
// below the fence. So a node knows when a file that it has stored can no longer become part of the state.
const (
	chunkFilePrefix = "pf/"
	fenceKey        = "pf"
)

func chunkFileKey(h chunk.Hash) string { return chunkFilePrefix + string(h[:]) }

// FenceUploads raises the fence: from now on, the state refuses chunks in files whose Upload.Ticket is less than Below.
// It needs the level ChunkFiles.
type FenceUploads struct{ Below uint64 }

// AppendTo implements Command.
func (c *FenceUploads) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdFenceUploads), c.Below)
}

func (c *Upload) inFile() bool { return c.FileBytes > 0 }

// size returns the bytes of the chunk.
func (c *Upload) size() uint64 {
	if c.inFile() {
		return c.FileBytes
	}
	return uint64(len(c.Bytes))
}

func (c *Upload) appendFile(b []byte) []byte {
	b = wire.AppendString(append(b, cmdUploadFile), c.Owner)
	b = append(b, c.Hash[:]...)
	return wire.AppendUint(wire.AppendUint(b, c.FileBytes), c.Ticket)
}

func readUploadFile(r *wire.Reader) *Upload {
	return &Upload{Owner: r.String(), Hash: chunk.Hash(r.Fixed(chunk.HashBytes)), FileBytes: r.Uint(), Ticket: r.Uint()}
}

// number returns the number in a record, or 0 without the record. It panics if the record is damaged.
func (c *chunkStore) number(key string) uint64 {
	n, err := readNumber(c.rec.Get(key))
	if err != nil {
		panic("scheduler: chunks in files: " + err.Error())
	}
	return n
}

func (c *chunkStore) putNumber(key string, n uint64) {
	c.rec.Put(key, wire.AppendUint([]byte{recordVersion}, n))
}

func (c *chunkStore) raiseFence(f *FenceUploads, level uint64) Result {
	switch {
	case level < ChunkFiles:
		return refuse(Invalid, "chunks in files need feature level %d", ChunkFiles)
	case f.Below <= c.number(fenceKey):
		return Result{Code: Duplicate}
	}
	c.putNumber(fenceKey, f.Below)
	return Result{Code: OK}
}

// admitFile checks the upload of a chunk in a file.
func (c *chunkStore) admitFile(u *Upload, level uint64) Result {
	switch {
	case level < ChunkFiles:
		return refuse(Invalid, "chunks in files need feature level %d", ChunkFiles)
	case u.Ticket < c.number(fenceKey):
		return refuse(Stale, "the nodes may have removed the chunk before it was committed: send it again")
	}
	return Result{Code: OK}
}

// removeBytes removes the record with the bytes of a chunk, or the one that stands for its file.
func (c *chunkStore) removeBytes(h chunk.Hash) {
	if key := chunkFileKey(h); c.rec.Get(key) != nil {
		c.rec.Delete(key)
		return
	}
	c.rec.Delete(chunkKey(h))
}

// checkFileRecord checks that the record of a chunk in a file fits its count.
func (c *chunkStore) checkFileRecord(key string, b []byte) error {
	size, err := readNumber(b)
	if err != nil {
		return err
	}
	if len(key) != len(chunkFilePrefix)+chunk.HashBytes {
		return errors.New("the key has no hash")
	}
	if n, there := c.count(chunk.Hash([]byte(key[len(chunkFilePrefix):]))); !there || n.size != size {
		return errors.New("the chunk does not match its count")
	}
	return nil
}

// recordsWithFiles are Records that can read the file of a chunk. The result is nil if this node lacks it.
type recordsWithFiles interface {
	ReadChunkFile(h chunk.Hash) []byte
}

// readAnywhere is like read, but also reads files. Its result depends on the node, so only queries can use it.
func (c *chunkStore) readAnywhere(h chunk.Hash) []byte {
	if rec, ok := c.rec.(recordsWithFiles); ok && c.number(chunkFileKey(h)) > 0 {
		return rec.ReadChunkFile(h)
	}
	return c.read(h)
}

// ChunkFileSize returns the size of a chunk that is stored in a file, and 0 for any other hash.
func (s *State) ChunkFileSize(h chunk.Hash) uint64 { return s.blobs.chunks.number(chunkFileKey(h)) }

// UploadFence returns the lowest Upload.Ticket that the state accepts.
func (s *State) UploadFence() uint64 { return s.blobs.chunks.number(fenceKey) }

// RoomForUpload returns the refusal that an upload gets because of full disks, or the code OK.
func (s *State) RoomForUpload(u *Upload) Result { return s.roomForCommand(u.row(), u) }
