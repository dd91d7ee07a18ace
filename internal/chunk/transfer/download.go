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

	asked  place        // the first chunk that is in no batch yet
	coming chan fetched // gets the batch after held; nil if none is on its way
	held   fetched

	at   place  // the chunk after rest
	rest []byte // the bytes of the current chunk that Read has not returned yet
	size uint64 // bytes of the current value up to the end of rest
	err  error  // of the current value
}

// place is the position of a chunk among the values of a Reader.
type place struct{ value, chunk int }

func (p place) before(q place) bool {
	return p.value < q.value || p.value == q.value && p.chunk < q.chunk
}

// fetched is a batch of chunks.
type fetched struct {
	chunks map[chunk.Hash][]byte
	end    place // the first chunk after the batch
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
	r.at, r.rest, r.size, r.err = place{value: r.at.value + 1}, nil, 0, nil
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
	if r.coming != nil {
		<-r.coming
		r.coming = nil
	}
	return nil
}

func (r *Reader) nextChunk() ([]byte, error) {
	if r.at.value >= len(r.values) {
		return nil, io.EOF
	}
	m := r.values[r.at.value]
	if r.at.chunk == countChunks(m) {
		if r.size != m.GetSize() {
			return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", chunk.ErrMismatch, m.GetSize(), r.size)
		}
		return nil, io.EOF
	}
	for !r.at.before(r.held.end) {
		r.nextBatch()
	}
	h := hashAt(m, r.at.chunk)
	b := r.held.chunks[h]
	if b == nil && r.held.err != nil { // the error can be about a later value of the batch
		return nil, r.held.err
	}
	r.size += uint64(len(b))
	if len(b) == 0 || r.size > m.Size {
		return nil, fmt.Errorf("%w: chunk %x is missing or too long", chunk.ErrMismatch, h[:6])
	}
	r.at.chunk++
	if r.Progress != nil {
		r.Progress(int64(len(b)))
	}
	return b, nil
}

// nextBatch replaces the held batch, and starts the download of the one after it.
func (r *Reader) nextBatch() {
	if r.coming != nil {
		r.held, r.coming = <-r.coming, nil
	} else {
		r.held = r.fetch(r.plan())
	}
	if r.held.err == nil && r.asked.value < len(r.values) {
		hashes, end := r.plan()
		coming := make(chan fetched, 1)
		r.coming = coming
		go func() { coming <- r.fetch(hashes, end) }()
	}
}

// plan returns the chunks of the next batch, and the place after them.
func (r *Reader) plan() (hashes []chunk.Hash, end place) {
	if r.asked.before(r.at) { // Next has skipped chunks that were never asked for
		r.asked = r.at
	}
	for size := uint64(0); r.asked.value < len(r.values); {
		m := r.values[r.asked.value]
		if r.asked.chunk == countChunks(m) {
			r.asked = place{value: r.asked.value + 1}
			continue
		}
		if size >= batchBytes || len(hashes) == batchChunks {
			break
		}
		hashes = append(hashes, hashAt(m, r.asked.chunk))
		size += min(m.Size, chunk.MaxBytes) // an estimate: a manifest lacks the sizes of its chunks
		r.asked.chunk++
	}
	return hashes, r.asked
}

func (r *Reader) fetch(hashes []chunk.Hash, end place) fetched {
	f := fetched{chunks: make(map[chunk.Hash][]byte, len(hashes)), end: end}
	var distinct []chunk.Hash
	for _, h := range hashes {
		if _, known := f.chunks[h]; !known {
			f.chunks[h], distinct = nil, append(distinct, h)
		}
	}
	f.err = r.ctx.Err()
	if f.err == nil && len(distinct) > 0 {
		f.err = r.get(r.ctx, distinct, func(h chunk.Hash, b []byte) { f.chunks[h] = b })
	}
	return f
}

func countChunks(m *api.Manifest) int { return len(m.GetHashes()) / chunk.HashBytes }

func hashAt(m *api.Manifest, i int) chunk.Hash { return chunk.Hash(m.Hashes[i*chunk.HashBytes:]) }
