package superstep

import (
	"errors"
	"iter"
	"slices"
)

// A batch or an answer can be far larger than one message of a worker's stream, so it travels in
// pieces. The protobuf messages and the error call a superstep a wave.

const (
	// PieceBytes is the greatest size of a piece. Heartbeats and other messages can pass between
	// two pieces.
	PieceBytes = 1 << 20
	// MaxBytes is the greatest size of an encoded batch or answer.
	MaxBytes = 256 << 20
)

// ErrPieces means that pieces do not fit together, or exceed their limit.
var ErrPieces = errors.New("the pieces of a wave are invalid")

// Encoding has the bytes of a batch or an answer in several slices. A large argument is a slice of
// its own, and shares the memory of its direct message.
type Encoding [][]byte

// Pieces cuts an encoding into messages of a stream. Each comes with the number of bytes after it.
func Pieces(e Encoding) iter.Seq2[[]byte, uint64] {
	return func(yield func([]byte, uint64) bool) {
		rest := 0
		for _, b := range e {
			rest += len(b)
		}
		for _, b := range e {
			for piece := range slices.Chunk(b, PieceBytes) {
				rest -= len(piece)
				if !yield(piece, uint64(rest)) {
					return
				}
			}
		}
	}
}

// Joiner is the opposite of Pieces. Each stream needs its own.
type Joiner struct {
	joined []byte // the pieces so far; nil between two encodings
	rest   uint64 // bytes that are still to come
}

// Add takes a piece, and the number of bytes that follow it. It returns the joined bytes after the
// last piece, and nil before. If they would exceed the limit, it refuses the first piece.
func (j *Joiner) Add(piece []byte, rest, limit uint64) ([]byte, error) {
	size := uint64(len(piece))
	isFirst := j.joined == nil
	if size == 0 || rest > limit {
		return nil, ErrPieces
	}
	if isFirst {
		if size+rest > limit {
			return nil, ErrPieces
		}
		if rest == 0 { // the only piece needs no copy
			return piece, nil
		}
		j.joined = make([]byte, 0, size+rest)
	} else if size+rest != j.rest { // the piece before has announced another size
		return nil, ErrPieces
	}
	j.joined = append(j.joined, piece...)
	j.rest = rest
	if rest > 0 {
		return nil, nil
	}
	whole := j.joined
	j.joined = nil
	return whole, nil
}
