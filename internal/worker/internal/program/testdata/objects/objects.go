// Package objects is a deployed program. Tests also call it directly.
package objects

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"runtime"
	"slices"
	"time"
	"weak"
)

// Box is an object with fields of several shapes, and a cache.
type Box struct {
	N     int
	Words []string
	Items map[string]*Item
	Any   any
	Bulk  []byte

	total *int   `farm:"-"` // N and all counts
	built int    `farm:"-"` // calls of Visit since the cache was empty
	heavy []byte `farm:"-"`
}

// Item is a value behind a pointer.
type Item struct{ Count int }

// Extra occurs only in interfaces.
type Extra struct{ Size int }

// Step is a change, and the way in which its call ends.
type Step struct {
	Change, Ending string
	N              int
}

// leaked is the receiver of an earlier call in this process.
var leaked *Box

// Do makes a change, and describes the result.
func (b *Box) Do(s Step) (string, error) {
	if b.total == nil {
		b.total = new(b.N)
		for _, item := range b.Items {
			*b.total += item.Count
		}
	}
	b.change(s)
	switch s.Ending {
	case "error":
		return "", errors.New("refused")
	case "panic":
		panic("broken")
	case "exit":
		os.Exit(3)
	}
	return b.describe(), nil
}

func (b *Box) change(s Step) {
	switch key := fmt.Sprint(s.N % 5); s.Change {
	case "add":
		b.N += s.N
		*b.total += s.N
	case "word":
		b.Words = append(b.Words, key)
	case "item":
		if b.Items == nil {
			b.Items = map[string]*Item{}
		}
		if b.Items[key] == nil {
			b.Items[key] = &Item{}
		}
		b.Items[key].Count += s.N
		*b.total += s.N
	case "any":
		b.Any = Extra{s.N}
	case "resize":
		b.Bulk = make([]byte, s.N)
	case "touch":
		if len(b.Bulk) > 0 {
			b.Bulk[s.N%len(b.Bulk)]++
		}
	case "leak":
		leaked = b
	case "meddle":
		if leaked != nil && leaked != b {
			leaked.change(Step{Change: []string{"add", "word", "item", "any", "touch"}[s.N%5], N: s.N + 1})
		}
	}
}

func (b *Box) describe() string {
	text := fmt.Sprint(b.N, b.Words, b.Any, len(b.Bulk), crc32.ChecksumIEEE(b.Bulk), *b.total)
	for _, key := range slices.Sorted(maps.Keys(b.Items)) {
		text += fmt.Sprint(" ", key, "=", b.Items[key].Count)
	}
	return text
}

// Place is where a call has run.
type Place struct{ Process, Visits int }

// Visit returns the process, and how often this method has run since the caches were empty.
func (b *Box) Visit() Place {
	b.built++
	visitors = append(visitors, weak.Make(b))
	return Place{os.Getpid(), b.built}
}

var visitors []weak.Pointer[Box]

// CountLiving returns how many receivers of Visit are still in the memory of the process.
func (b *Box) CountLiving() (n int) {
	runtime.GC()
	for _, v := range visitors {
		if v.Value() != nil {
			n++
		}
	}
	return n
}

// Cache fills a cache of so many MiB.
func (b *Box) Cache(mib int) Place {
	b.heavy = bytes.Repeat([]byte{1}, mib<<20)
	return b.Visit()
}

var (
	fuse  *time.Timer
	burnt = make(chan bool)
)

// Arm leaves a timer that crashes the process.
func (b *Box) Arm() {
	fuse = time.AfterFunc(time.Hour, func() { panic("the timer of another object") })
}

// ArmEndless leaves a timer whose function never returns.
func (b *Box) ArmEndless() {
	fuse = time.AfterFunc(time.Hour, func() {
		burnt <- true
		time.Sleep(time.Hour)
	})
}

// Wait lasts until the timer of Arm or ArmEndless has fired, if the process has one.
func (b *Box) Wait() Place {
	if fuse != nil {
		fuse.Reset(0)
		<-burnt
	}
	return b.Visit()
}

// Linger leaves a goroutine behind.
func (b *Box) Linger() {
	b.N++
	go func() { <-burnt }()
}

// Sleep outlasts its timeout.
func (b *Box) Sleep() {
	b.N++
	time.Sleep(time.Hour)
}

// Tally is a second receiver.
type Tally struct{ Calls int }

// Count counts its calls, and returns the process.
func (t *Tally) Count() Place {
	t.Calls++
	return Place{os.Getpid(), t.Calls}
}
