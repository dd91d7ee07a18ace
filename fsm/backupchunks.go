package fsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/scheduler/since"
)

// A node keeps large chunks in files beside the state, which has only their hashes and sizes. A
// backup needs their bytes too. So if there are such chunks, the snapshot in a backup continues
// with:
//
//	           the bytes of those chunks, in the order of their hashes
//	32 bytes   SHA-256 of the snapshot and the chunks
//
// BackupHeader.Bytes includes both. So the whole still ends with its checksum, which is all that a
// client checks.

// restoredChunksPerWrite is the number of chunks that a restore holds in memory.
const restoredChunksPerWrite = 32

// withChunkFiles returns a snapshot as a backup contains it, and its size.
func withChunkFiles(ctx context.Context, stream *snapshotStream, keeper ChunkKeeper) (io.Reader, int64, error) {
	var fileBytes int64
	err := stream.eachChunkFile(func(page []chunkFile) error {
		for _, f := range page {
			fileBytes += int64(f.size)
		}
		return nil
	})
	// Without chunks in files, the snapshot is all, and needs no second checksum.
	if err != nil || fileBytes == 0 {
		return stream, stream.meta.streamBytes(), err
	}
	sum := sha256.New()
	content := io.MultiReader(stream, &chunkFileReader{ctx: ctx, snapshot: stream, keeper: keeper})
	size := stream.meta.streamBytes() + fileBytes + sha256.Size
	return io.MultiReader(io.TeeReader(content, sum), &sumReader{sum: sum}), size, nil
}

// chunkFileReader reads the chunks that a snapshot has in files.
type chunkFileReader struct {
	ctx      context.Context
	snapshot *snapshotStream
	keeper   ChunkKeeper
	page     []chunkFile // the current portion of the list of chunks
	next     int         // index in page
	unread   []byte      // of the chunk before next
}

// Read implements io.Reader.
func (r *chunkFileReader) Read(p []byte) (n int, err error) {
	if len(r.unread) == 0 {
		if r.unread, err = r.nextChunk(); err != nil {
			return 0, err
		}
	}
	n = copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *chunkFileReader) nextChunk() ([]byte, error) {
	if r.next == len(r.page) {
		page, err := r.snapshot.chunkFilesAfter(r.page)
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			return nil, io.EOF
		}
		r.page, r.next = page, 0
	}
	h := r.page[r.next].hash
	b, err := r.keeper.Read(r.ctx, h)
	if err != nil {
		return nil, err
	}
	if b == nil {
		return nil, fmt.Errorf(`no node has an intact copy of chunk %x; "farm status" names the jobs and namespaces with lost chunks`, h)
	}
	r.next++
	return b, nil
}

// sumReader reads the checksum that follows the data. It computes the sum only at the first Read,
// when all data has passed through the hash.
type sumReader struct {
	sum   hash.Hash
	value *bytes.Reader
}

// Read implements io.Reader.
func (r *sumReader) Read(p []byte) (int, error) {
	if r.value == nil {
		r.value = bytes.NewReader(r.sum.Sum(nil))
	}
	return r.value.Read(p)
}

// restoreBackup loads the snapshot of a backup, and stores the chunks that follow it.
func (m *Machine) restoreBackup(h *BackupHeader, r io.Reader) error {
	if h.Level < since.ChunkFiles { // so old a state has no chunks in files
		return m.Restore(io.NopCloser(r))
	}
	// Read the header of the snapshot to learn where the chunks begin. Then read again from the
	// start.
	var consumed bytes.Buffer
	header, err := newSnapshotReader(io.TeeReader(r, &consumed)).header()
	if err != nil {
		return err
	}
	whole := newSnapshotReader(io.MultiReader(&consumed, r))
	// Restore gets only the snapshot, whose bytes also enter the checksum of the whole.
	onlySnapshot := io.TeeReader(io.LimitReader(whole.r, header.streamBytes()), whole.hash)
	if err := m.Restore(io.NopCloser(onlySnapshot)); err != nil {
		return err
	}
	restored, err := m.restoreChunkFiles(whole)
	if err != nil {
		return err
	}
	if restored > 0 { // the second checksum exists only after chunks
		return whole.verifyEnd()
	}
	return whole.nothingFollows()
}

// restoreChunkFiles reads and stores the chunks that the state has in files, and returns their
// number.
func (m *Machine) restoreChunkFiles(r *snapshotReader) (restored int, err error) {
	_, stream, err := m.openStream()
	if err != nil {
		return 0, err
	}
	err = stream.eachChunkFile(func(page []chunkFile) error {
		restored += len(page)
		for files := range slices.Chunk(page, restoredChunksPerWrite) {
			if err := copyChunks(m.files.dir, r, files); err != nil {
				return err
			}
		}
		return nil
	})
	return restored, errors.Join(err, stream.Close())
}

// copyChunks reads some chunks from a backup, checks their hashes, and writes their files.
func copyChunks(to *chunkdir.Dir, r *snapshotReader, files []chunkFile) error {
	chunks := make([]chunk.Chunk, len(files))
	for i, f := range files {
		b, err := r.bytes(int(f.size))
		if err != nil {
			return err
		}
		if chunk.HashOf(b) != f.hash {
			return badSnapshot("chunk %x does not match its hash", f.hash[:6])
		}
		chunks[i] = chunk.Chunk{Hash: f.hash, Bytes: b}
	}
	return to.Write(chunks)
}
