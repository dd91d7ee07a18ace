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
const (
	mapUseBits    = 12
	mapUseEntries = 1 << mapUseBits
)

// Layout of an entry: the low 48 bits are the address of the map. The high 16 bits are the number
// of readers, or all ones for a writer. A free entry is 0.
const (
	mapAddressMask = 1<<48 - 1
	mapReader      = 1 << 48      // one reader
	maxMapReaders  = 0xfff0 << 48 // further readers must wait
	mapWriter      = 0xffff << 48
)

// entry returns the entry for the map with the given address.
func (u *mapUses) entry(address uint64) *atomic.Uint64 {
	// This is Fibonacci hashing: the top bits of the product select the entry. The lowest bits of
	// an address are left out, because alignment makes them the same for all maps.
	const goldenRatio = 0x9e3779b97f4a7c15
	hash := (address >> 4) * goldenRatio
	return &u.entries[hash>>(64-mapUseBits)]
}

// beginMapUse registers a read or write of the map m. The caller must call done after the
// operation. If another goroutine uses the map at the same time and one of both writes, beginMapUse
// ends the run.
func (t *thread) beginMapUse(m rtype.Pointer, write bool) (done func()) {
	if m == nil {
		return func() {}
	}
	address := rtype.Address(m)
	entry := t.run.mapUses.Load().entry(address)
	for {
		old := entry.Load()
		hasWriter := old >= mapWriter
		hasOtherMap := old&mapAddressMask != address
		hasMaxReaders := old >= maxMapReaders && !hasWriter
		var updated uint64
		switch {
		case old == 0 && write:
			updated = address | mapWriter
		case old == 0:
			updated = address | mapReader
		case hasOtherMap || (!write && hasMaxReaders): // wait until the entry changes
			t.checkStop()
			runtime.Gosched()
			continue
		case write || hasWriter:
			t.reportMapRace(write, hasWriter) // does not return
		default:
			updated = old + mapReader
		}
		if entry.CompareAndSwap(old, updated) {
			return func() { endMapUse(entry) }
		}
	}
}

// endMapUse removes one reader or the writer from an entry.
func endMapUse(entry *atomic.Uint64) {
	for {
		old := entry.Load()
		updated := old - mapReader
		if old >= mapWriter || updated < mapReader { // the writer, or the last reader
			updated = 0
		}
		if entry.CompareAndSwap(old, updated) {
			return
		}
	}
}

// reportMapRace ends the run with the message of the Go runtime, and panics.
func (t *thread) reportMapRace(thisWrites, otherWrites bool) {
	text := "fatal error: concurrent map read and map write"
	if thisWrites && otherWrites {
		text = "fatal error: concurrent map writes"
	}
	err := &PanicError{Value: text, Text: text, Stack: t.stackTrace()}
	t.run.fail(err)
	panic(err)
}
