// Package lookahead lets a program look at the start of a sequence that can be read only once. It
// never reads further than asked.
package lookahead

import (
	"errors"
	"iter"
	"slices"
)

// The greatest number and size of the elements that a Sequence keeps.
const (
	maxElements = 1_000_000
	maxBytes    = 256 << 20
)

// ErrTooLong ends a Peek that has reached the limits.
var ErrTooLong = errors.New("too many inputs to look ahead")

// Sequence keeps the elements that it has read. It is for one goroutine at a time.
type Sequence[T ~[]byte] struct {
	source    iter.Seq2[T, error]
	next      func() (T, error, bool) // nil before the first Peek
	stop      func()
	kept      []T
	keptBytes int
	err       error // of the element after the kept ones
}

// Of returns a Sequence with the elements of source.
func Of[T ~[]byte](source iter.Seq2[T, error]) *Sequence[T] { return &Sequence[T]{source: source} }

// Peek yields the elements from the first one on, and keeps them. An error is the last element.
func (s *Sequence[T]) Peek(yield func(T, error) bool) {
	if s.next == nil {
		s.next, s.stop = iter.Pull2(s.source)
	}
	for i := 0; ; i++ {
		if i == len(s.kept) {
			if more, err := s.readNext(); !more {
				if err != nil {
					yield(nil, err)
				}
				return
			}
		}
		if !yield(s.kept[i], nil) {
			return
		}
	}
}

// readNext keeps a further element, and reports whether there was one.
func (s *Sequence[T]) readNext() (more bool, err error) {
	if s.err != nil {
		return false, s.err
	}
	if len(s.kept) == maxElements || s.keptBytes > maxBytes {
		return false, ErrTooLong
	}
	element, err, more := s.next()
	if !more || err != nil {
		s.err = err
		return false, err
	}
	s.kept = append(s.kept, slices.Clone(element))
	s.keptBytes += len(element)
	return true, nil
}

// All yields all elements. After a Peek, the next call of All yields the kept elements and then the
// rest of the source. A further call reads the source anew.
func (s *Sequence[T]) All(yield func(T, error) bool) {
	peeked := *s
	*s = Sequence[T]{source: s.source}
	if peeked.next == nil {
		s.source(yield)
		return
	}
	defer peeked.stop()
	for _, element := range peeked.kept {
		if !yield(element, nil) {
			return
		}
	}
	if peeked.err != nil {
		yield(nil, peeked.err)
		return
	}
	for {
		element, err, more := peeked.next()
		if !more || !yield(element, err) {
			return
		}
	}
}
