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
	head []byte
	rest uint64
}

// Add takes a piece, and the number of bytes that follow it. It returns the joined bytes after the
// last piece, and nil before. If they would exceed the limit, it refuses the first piece.
func (j *Joiner) Add(piece []byte, rest, limit uint64) ([]byte, error) {
	size := uint64(len(piece))
	switch {
	case size == 0, rest > limit:
		return nil, ErrPieces
	case j.head != nil: // a further piece, which must match the announced rest
		if size+rest != j.rest {
			return nil, ErrPieces
		}
	case size+rest > limit:
		return nil, ErrPieces
	case rest == 0: // the only piece
		return piece, nil
	default:
		j.head = make([]byte, 0, size+rest)
	}
	j.head, j.rest = append(j.head, piece...), rest
	if rest > 0 {
		return nil, nil
	}
	whole := j.head
	j.head = nil
	return whole, nil
}
