package transfer

import (
	"context"
	"fmt"
	"io"

	"farm/internal/api"
	"farm/internal/chunk"
)

// Get downloads chunks, usually with Download. It checks them against their hashes, and passes each
// chunk that exists to the callback have, in any order. The function itself must retry after an
// error.
type Get func(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error

// Reader downloads values of any size with a few MiB of memory, one after the other. Small values
// share their requests. It is not safe for concurrent use. Create it with NewReader.
//
// It holds one batch of chunks, and downloads the next batch in the background.
type Reader struct {
	// Progress can be nil. It gets the number of further bytes that have arrived, within Read.
	Progress func(bytes int64)

	ctx    context.Context
	cancel context.CancelFunc
	get    Get
	values []*api.Manifest

	unplanned position     // the first chunk that is in no batch yet
	prefetch  chan fetched // gets the batch after the current one; nil if none is on its way
	current   fetched      // the batch from which Read takes its chunks

	next position // the chunk that follows rest
	rest []byte   // the bytes of the current chunk that Read has not returned yet
	size uint64   // bytes of the current value up to the end of rest
	err  error    // of the current value
}

// position locates a chunk by its index in a value, and by the index of that value in a Reader.
type position struct{ value, chunk int }

func (p position) before(q position) bool {
	return p.value < q.value || (p.value == q.value && p.chunk < q.chunk)
}

// fetched is a batch of chunks.
type fetched struct {
	chunks map[chunk.Hash][]byte
	end    position // the first chunk after the batch
	err    error
}

// NewReader returns a Reader at the start of the first value. The caller must close it.
func NewReader(ctx context.Context, get Get, values ...*api.Manifest) *Reader {
	ctx, cancel := context.WithCancel(ctx)
	return &Reader{ctx: ctx, cancel: cancel, get: get, values: values}
}

// Next moves to the start of the next value, also if the current one was not read to its end or has
// failed.
func (r *Reader) Next() {
	r.next = position{value: r.next.value + 1}
	r.rest, r.size, r.err = nil, 0, nil
}

// Read reads the current value, and returns io.EOF at its end. Other errors are those of get, or
// chunk.ErrMismatch if the farm lacks a chunk or the chunks do not have the size of the value.
func (r *Reader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.nextChunk()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, r.err
}

// Close ends the download.
func (r *Reader) Close() error {
	r.cancel()
	if r.prefetch != nil {
		<-r.prefetch
		r.prefetch = nil
	}
	return nil
}

// nextChunk returns the next chunk of the current value, or io.EOF after the last one.
func (r *Reader) nextChunk() ([]byte, error) {
	if r.next.value >= len(r.values) {
		return nil, io.EOF
	}
	manifest := r.values[r.next.value]
	if r.next.chunk == countChunks(manifest) {
		if r.size != manifest.GetSize() {
			return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", chunk.ErrMismatch, manifest.GetSize(), r.size)
		}
		return nil, io.EOF
	}
	for !r.next.before(r.current.end) {
		r.nextBatch()
	}
	hash := hashAt(manifest, r.next.chunk)
	b := r.current.chunks[hash]
	if b == nil && r.current.err != nil { // the error can be about a later value of the batch
		return nil, r.current.err
	}
	r.size += uint64(len(b))
	if len(b) == 0 || r.size > manifest.Size {
		return nil, fmt.Errorf("%w: chunk %x is missing or too long", chunk.ErrMismatch, hash[:6])
	}
	r.next.chunk++
	if r.Progress != nil {
		r.Progress(int64(len(b)))
	}
	return b, nil
}

// nextBatch replaces the current batch, and starts the download of the one after it.
func (r *Reader) nextBatch() {
	if r.prefetch != nil {
		r.current = <-r.prefetch
		r.prefetch = nil
	} else {
		r.current = r.fetch(r.planBatch())
	}
	if r.current.err == nil && r.unplanned.value < len(r.values) {
		hashes, end := r.planBatch()
		prefetch := make(chan fetched, 1)
		r.prefetch = prefetch
		go func() { prefetch <- r.fetch(hashes, end) }()
	}
}

// planBatch returns the chunks of the next batch, and the position after them.
func (r *Reader) planBatch() (hashes []chunk.Hash, end position) {
	if r.unplanned.before(r.next) { // Next has skipped chunks that were never asked for
		r.unplanned = r.next
	}
	for size := uint64(0); r.unplanned.value < len(r.values); {
		manifest := r.values[r.unplanned.value]
		if r.unplanned.chunk == countChunks(manifest) {
			r.unplanned = position{value: r.unplanned.value + 1}
			continue
		}
		if size >= batchBytes || len(hashes) == batchChunks {
			break
		}
		hashes = append(hashes, hashAt(manifest, r.unplanned.chunk))
		size += min(manifest.Size, chunk.MaxBytes) // an estimate: a manifest lacks the sizes of its chunks
		r.unplanned.chunk++
	}
	return hashes, r.unplanned
}

// fetch downloads a batch, and asks only once for a repeated hash.
func (r *Reader) fetch(hashes []chunk.Hash, end position) fetched {
	batch := fetched{chunks: make(map[chunk.Hash][]byte, len(hashes)), end: end}
	var distinct []chunk.Hash
	for _, h := range hashes {
		if _, known := batch.chunks[h]; !known {
			batch.chunks[h] = nil
			distinct = append(distinct, h)
		}
	}
	batch.err = r.ctx.Err()
	if batch.err == nil && len(distinct) > 0 {
		batch.err = r.get(r.ctx, distinct, func(h chunk.Hash, b []byte) { batch.chunks[h] = b })
	}
	return batch
}

func countChunks(m *api.Manifest) int { return len(m.GetHashes()) / chunk.HashBytes }

func hashAt(m *api.Manifest, i int) chunk.Hash { return chunk.Hash(m.Hashes[i*chunk.HashBytes:]) }
