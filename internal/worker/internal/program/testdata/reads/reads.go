// Package reads has an object for the tests of reads. The tests make a second version by editing its text.
package reads

import (
	"errors"
	"fmt"
	"os"
	"time"

	"farm"
)

type Shelf struct {
	N    int32
	Data []byte
}

// looks counts by the address of Data, so decoding begins a new count. A cache in Shelf would keep
// its reads from using the fields of its calls.
var looks = map[string]int{}

type Sight struct{ N, Size, First, Looks, Process int }

// Put adds 1, and changes the data if there are any.
func (s *Shelf) Put(size int) Sight {
	if size != len(s.Data) {
		s.Data = make([]byte, size)
	}
	s.N++
	if size > 0 {
		s.Data[0] = byte(s.N)
	}
	return s.Look()
}

//farm:read
func (s *Shelf) Look() Sight {
	key := fmt.Sprintf("%s %p", farm.Namespace(), s.Data)
	looks[key]++
	out := Sight{N: int(s.N), Size: len(s.Data), Looks: looks[key], Process: os.Getpid()}
	if len(s.Data) > 0 {
		out.First = int(s.Data[0])
	}
	return out
}

//farm:read
func (s *Shelf) Text(size int) string { return string(make([]byte, size)) }

//farm:read
func (s *Shelf) Do(deed string) error {
	switch deed {
	case "field":
		s.N++
	case "element":
		s.Data[0]++
	case "field and error":
		s.N++
		return errors.New("declined")
	case "error":
		return errors.New("declined")
	case "message":
		farm.To(farm.Namespace()).Reply((*Shelf).Hear).Send((*Shelf).Put, 0)
	case "task":
		farm.Submit(farm.Task{Namespace: farm.Namespace(), Source: "N++"})
	case "timer":
		farm.CancelTimer("alarm")
	case "removal":
		farm.RemoveNamespace()
	case "panic":
		s.N++
		panic("on purpose")
	case "hang":
		s.N++
		farm.Progress(1, 2)
		time.Sleep(time.Hour)
	}
	return nil
}

// Tell adds 1, and sends a message.
func (s *Shelf) Tell(namespace, call string) {
	s.Put(1)
	farm.Send(namespace, call, 0)
}

func (s *Shelf) Hear(farm.Reply[Sight]) {}

// Tally has a cache that Put does not empty.
type Tally struct {
	Data []byte
	size int `farm:"-"`
}

func (t *Tally) Put(size int) { t.Data = make([]byte, size) }

//farm:read
func (t *Tally) Size() int {
	if t.size == 0 {
		t.size = len(t.Data)
	}
	return t.size
}

// Ledger is Tally with a nested cache.
type Ledger struct{ Page Tally }

func (l *Ledger) Put(size int) { l.Page.Put(size) }

//farm:read
func (l *Ledger) Size() int { return l.Page.Size() }

// Catalogue has a cache that takes long to fill.
type Catalogue struct {
	Data      []byte
	isIndexed bool `farm:"-"`
}

func (c *Catalogue) Put(size int) { c.Data = make([]byte, size) }

//farm:read
func (c *Catalogue) Find(int) int {
	if !c.isIndexed {
		time.Sleep(1500 * time.Millisecond)
		c.isIndexed = true
	}
	return len(c.Data)
}
