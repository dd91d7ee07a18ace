// Package mail has an object that sends and receives messages.
package mail

import (
	"fmt"
	"strings"
	"sync/atomic"

	"farm"
)

type Office struct{}

// Spin returns only if the runtime preempts a tight loop.
func (*Office) Spin() {
	var done atomic.Bool
	go done.Store(true)
	for !done.Load() {
	}
}

// Mailing is the argument of Send.
type Mailing struct {
	To, Call string
	Count    int
	Padding  int // further bytes in To
	Delayed  int // number of the message that has an option, from 1
	Prints   bool
}

// Send sends messages with the most arguments that a post can have, and returns their IDs.
func (*Office) Send(m Mailing) (ids []string) {
	for i := range m.Count {
		to := farm.To(m.To + strings.Repeat("x", m.Padding))
		if i+1 == m.Delayed {
			to = to.After(1)
		}
		ids = append(ids, to.Send(m.Call, make([]any, 16)...))
	}
	if m.Prints {
		fmt.Print("sent")
	}
	return ids
}

// Blob keeps the memory from which it is decoded.
type Blob struct{ data []byte }

func (b Blob) MarshalBinary() ([]byte, error) { return b.data, nil }

func (b *Blob) UnmarshalBinary(data []byte) error {
	b.data = data
	return nil
}

// Shelf keeps large arguments.
type Shelf struct {
	Blobs []Blob
	Texts [][]byte
}

// Order sends the shelf two messages for each letter, of which the first is larger.
func (*Shelf) Order(letters string) {
	for _, letter := range letters {
		farm.Send(farm.Namespace(), "Shelf.KeepBlob", Blob{[]byte(strings.Repeat(string(letter), 90_000))})
		farm.Send(farm.Namespace(), "Shelf.KeepText", []byte(strings.Repeat(string(letter), 50_000)))
	}
}

func (s *Shelf) KeepBlob(b Blob)   { s.Blobs = append(s.Blobs, b) }
func (s *Shelf) KeepText(b []byte) { s.Texts = append(s.Texts, b) }

// Count returns how often the blobs and the texts have a letter.
func (s *Shelf) Count(letter string) (n int) {
	for i := range s.Blobs {
		n += strings.Count(string(s.Blobs[i].data)+string(s.Texts[i]), letter)
	}
	return n
}
