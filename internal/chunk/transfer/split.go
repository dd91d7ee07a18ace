package transfer

import (
	"io"
	"runtime"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
)

// maxHashing limits the chunks of one value that are being hashed, and so their memory.
const maxHashing = 32

// hasher hashes the chunks of a value on all processors, and passes them on in their order.
type hasher struct {
	emit    func(chunk.Chunk) error
	pending []chan chunk.Chunk // one for each chunk that is not yet passed on, the oldest first
}

// add starts to hash a chunk, whose bytes must not change. It returns the error of emit.
func (h *hasher) add(b []byte) error {
	if len(b) < chunk.MinBytes && len(h.pending) == 0 { // a small value needs no goroutine
		return h.emit(chunk.New(b))
	}
	hashed := make(chan chunk.Chunk, 1)
	go func() { hashed <- chunk.New(b) }()
	h.pending = append(h.pending, hashed)
	return h.drain(min(2*runtime.GOMAXPROCS(0), maxHashing))
}

// drain passes chunks on until only the given number is pending.
func (h *hasher) drain(maxPending int) error {
	for len(h.pending) > maxPending {
		c := <-h.pending[0]
		h.pending = h.pending[1:]
		if err := h.emit(c); err != nil {
			return err
		}
	}
	return nil
}

// hashAll returns a chunk for each piece.
func hashAll(pieces func(yield func([]byte) bool)) (chunks []chunk.Chunk) {
	h := hasher{emit: func(c chunk.Chunk) error {
		chunks = append(chunks, c)
		return nil
	}}
	for b := range pieces {
		_ = h.add(b) // emit never fails
	}
	_ = h.drain(0) // emit never fails
	return chunks
}

// Split returns the same as chunk.Split, but hashes the chunks on all processors.
func Split(value []byte) (chunk.Manifest, []chunk.Chunk) {
	return describe(chunk.Cut(value))
}

// SplitVariable is like Split for the item of a variable.
func SplitVariable(item []byte, cutting chunk.Cutting) (chunk.Manifest, []chunk.Chunk) {
	return describe(cutting.Cut(item))
}

// SplitWithHead is like SplitVariable for an item in two parts: head and then rest. It cuts only
// rest, and puts head before the first piece. It copies only the first chunk.
func SplitWithHead(head, rest []byte, cutting chunk.Cutting) (chunk.Manifest, []chunk.Chunk) {
	return describe(func(yield func([]byte) bool) {
		for piece := range cutting.Cut(rest) {
			if head != nil {
				piece, head = slices.Concat(head, piece), nil
			}
			if !yield(piece) {
				return
			}
		}
	})
}

// HashAll returns a chunk for each piece, and hashes them on all processors.
func HashAll(pieces [][]byte) []chunk.Chunk { return hashAll(slices.Values(pieces)) }

// describe returns the manifest and the chunks for the pieces of a value.
func describe(pieces func(yield func([]byte) bool)) (m chunk.Manifest, chunks []chunk.Chunk) {
	chunks = hashAll(pieces)
	for _, c := range chunks {
		m.Size += uint64(len(c.Bytes))
		m.Chunks = append(m.Chunks, c.Hash)
	}
	return m, chunks
}

// splitStream is Split for the value that content writes. It calls emit with each chunk.
func splitStream(content io.WriterTo, emit func(...chunk.Chunk) error) (*api.Manifest, error) {
	var m chunk.Manifest
	h := hasher{emit: func(c chunk.Chunk) error {
		m.Chunks = append(m.Chunks, c.Hash)
		m.Size += uint64(len(c.Bytes))
		return emit(c)
	}}
	cutter := chunk.NewCutter(func(b []byte) error { return h.add(slices.Clone(b)) })
	if _, err := content.WriteTo(cutter); err != nil {
		return nil, err
	}
	if err := cutter.Finish(); err != nil {
		return nil, err
	}
	if err := h.drain(0); err != nil {
		return nil, err
	}
	return EncodeManifest(&m), nil
}

// sharingCutter cuts a value of less than chunk.FineBytes like chunk.Cut, and avoids copies. A
// piece that lies well inside one write of at least chunk.MaxBytes shares memory with that write.
// The other pieces are copied.
type sharingCutter struct {
	pieces  [][]byte
	pending []byte // the bytes after the pieces, which are not cut yet
}

func (c *sharingCutter) write(b []byte) {
	// Cut a piece only if chunk.MaxBytes are known, because later bytes cannot move its end then.
	for len(c.pending)+len(b) >= chunk.MaxBytes {
		pendingBytes := len(c.pending)
		var piece []byte
		if pendingBytes == 0 {
			piece = firstPiece(b)
		} else {
			c.pending = append(c.pending, b[:chunk.MaxBytes-pendingBytes]...)
			piece = slices.Clone(firstPiece(c.pending))
		}
		c.pieces = append(c.pieces, piece)
		// Drop the bytes of the piece, first from c.pending and then from b.
		fromPending := min(len(piece), pendingBytes)
		c.pending = append(c.pending[:0], c.pending[fromPending:pendingBytes]...)
		b = b[len(piece)-fromPending:]
	}
	c.pending = append(c.pending, b...)
}

func (c *sharingCutter) finish() [][]byte { return slices.AppendSeq(c.pieces, chunk.Cut(c.pending)) }

func firstPiece(b []byte) []byte {
	for piece := range chunk.Cut(b) {
		return piece
	}
	return nil
}
