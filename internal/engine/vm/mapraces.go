package vm

import (
	"runtime"
	"sync"
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// mapUses detects that goroutines of a program use a map at the same time while one of them writes
// it. The Go runtime would end the whole process. Each operation on a map first registers the map
// in an entry of this table. At any time an entry belongs to one map, with any number of readers or
// with one writer. While a run has only one goroutine, the VM does not use the table.
type mapUses struct{ entries [mapUseEntries]atomic.Uint64 }

// sharedMapUses returns the table for all runs of the process.
var sharedMapUses = sync.OnceValue(func() *mapUses { return &mapUses{} })

// mapUseEntries is the number of entries. Two maps with the same entry cannot be used at the same
// time: the second operation waits for the first.
const mapUseEntries = 1 << 12

// Layout of an entry: the low 48 bits are the address of the map. The high 16 bits are the number
// of readers, or all ones for a writer.
const (
	mapReader      = 1 << 48
	mapWriter      = 0xffff << 48
	mapAddressMask = 1<<48 - 1
	maxMapReaders  = 0xfff0 << 48
)

// entry returns the entry for the map with the given address.
func (x *mapUses) entry(address uint64) *atomic.Uint64 {
	// This is Fibonacci hashing: the top 12 bits of the product select the entry.
	return &x.entries[address>>4*0x9e3779b97f4a7c15>>(64-12)]
}

// beginMapUse registers a read or write of the map m. The caller must call done after the
// operation. If another goroutine uses the map at the same time and one of both writes, beginMapUse
// ends the run.
func (t *thread) beginMapUse(m rtype.Pointer, write bool) (done func()) {
	if m == nil {
		return func() {}
	}
	address := rtype.Address(m)
	place := t.run.mapUses.Load().entry(address)
	for {
		was := place.Load()    // 0 if the entry is free
		use := was + mapReader // one more reader
		switch {
		case was == 0 && write:
			use = address | mapWriter
		case was == 0:
			use = address | mapReader
		// Another map has the entry, or its count of readers is full.
		case was&mapAddressMask != address || !write && was >= maxMapReaders && was < mapWriter: // wait until the entry is free
			t.checkStop()
			runtime.Gosched()
			continue
		case write || was >= mapWriter:
			t.reportMapRace(write, was >= mapWriter)
		}
		if place.CompareAndSwap(was, use) {
			return func() { endMapUse(place) }
		}
	}
}

// endMapUse removes one reader or the writer from an entry.
func endMapUse(place *atomic.Uint64) {
	for {
		was := place.Load()
		now := was - mapReader
		if was >= mapWriter || now < mapReader { // the writer, or the last reader
			now = 0
		}
		if place.CompareAndSwap(was, now) {
			return
		}
	}
}

// reportMapRace ends the run with the message of the Go runtime. The parameters tell whether this
// goroutine and the other one write.
func (t *thread) reportMapRace(write, other bool) {
	text := "fatal error: concurrent map read and map write"
	if write && other {
		text = "fatal error: concurrent map writes"
	}
	err := &PanicError{Value: text, Text: text, Stack: t.stackTrace()}
	t.run.fail(err)
	panic(err)
}
