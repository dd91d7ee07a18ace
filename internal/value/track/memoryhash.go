package track

import (
	"hash/maphash"
	"math/big"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"farm/internal/value/codec"
)

// This file hashes memory, and finds the values that must stay alive so that equal hashes mean
// equal values.

var outlineSeed = maphash.MakeSeed()

// Each call of the hash function has a price. So ranges of memory below longMemoryBytes are
// collected in a buffer, which is hashed when it exceeds collectedBytes.
const (
	longMemoryBytes = 256
	collectedBytes  = 4 << 10
)

// memoryHash hashes a sequence of ranges of memory. The zero value is ready for use.
type memoryHash struct {
	state     uint64
	collected []byte
}

func bytesAt(p unsafe.Pointer, size uintptr) []byte { return unsafe.Slice((*byte)(p), size) }

func (h *memoryHash) add(p unsafe.Pointer, size uintptr) {
	if size >= longMemoryBytes {
		h.mix(bytesAt(p, size))
		return
	}
	if len(h.collected) > collectedBytes {
		h.flush()
	}
	h.collected = append(h.collected, bytesAt(p, size)...)
}

// mix adds bytes to the hash. It uses maphash.Comparable, because maphash.Bytes starts again after
// each 128 bytes.
func (h *memoryHash) mix(b []byte) {
	type link struct {
		before uint64
		memory string
	}
	h.state = maphash.Comparable(outlineSeed, link{h.state, unsafe.String(unsafe.SliceData(b), len(b))})
}

func (h *memoryHash) flush() {
	if len(h.collected) > 0 {
		h.mix(h.collected)
		h.collected = h.collected[:0]
	}
}

// takeSum returns the hash, and begins a new sequence.
func (h *memoryHash) takeSum() (sum uint64) {
	h.flush()
	sum, h.state = h.state, 0
	return sum
}

// One core cannot use the whole bandwidth of the memory, so several goroutines hash a large
// variable. They divide its parts, such as pieces or tables, among them.
const (
	partsPerHasher = 256 // a further goroutine pays off from so many parts, which have a few megabytes
	partsPerTurn   = 16  // taken at once, so a goroutine that waits for a busy core leaves its share to the others
	maxHashers     = 4
)

// hashInParallel calls the function hash for each number below n, perhaps in several goroutines.
// Each call must end with takeSum, so that the next call begins a new sequence.
func (h *memoryHash) hashInParallel(n int, hash func(h *memoryHash, i int)) {
	var taken atomic.Int64
	work := func(h *memoryHash) {
		for {
			first := int(taken.Add(partsPerTurn)) - partsPerTurn
			if first >= n {
				return
			}
			for i := first; i < min(first+partsPerTurn, n); i++ {
				hash(h, i)
			}
		}
	}
	var others sync.WaitGroup
	hashers := min(n/partsPerHasher, runtime.GOMAXPROCS(0), maxHashers)
	for range hashers - 1 { // this goroutine is one of them
		others.Go(func() { work(new(memoryHash)) })
	}
	work(h)
	others.Wait()
}

// addTable adds a table of a map, with the keys and elements that are too large for its slots.
func (h *memoryHash) addTable(l *mapLayout, t tableMemory) {
	h.add(t.groups, t.size)
	if l.key.indirect || l.elem.indirect {
		l.eachEntry(t, func(_ int, key, elem unsafe.Pointer) { h.addEntry(l, key, elem) })
	}
}

func (h *memoryHash) addEntry(l *mapLayout, key, elem unsafe.Pointer) {
	h.add(key, l.key.size)
	h.add(elem, l.elem.size)
}

// addObject adds the memory of an object. It leaves out a map whose layout is unknown.
func (h *memoryHash) addObject(object *codec.Object) {
	if object.Form != codec.FormMap {
		h.add(object.Addr, object.Size())
		if object.Plan.HasDigits {
			h.addDigits(object.Plan, object.Addr, object.Count)
		}
		return
	}
	if l := layoutOfMap(object.Plan); l != nil {
		h.add(object.Addr, unsafe.Sizeof(mapHeader{}))
		for t := range l.tables(object.Addr) {
			h.addTable(l, t)
		}
	}
}

// addDigits adds the digits of the big numbers in n consecutive values. Their signs and lengths are
// in the memory of the values.
func (h *memoryHash) addDigits(pl *codec.Plan, first unsafe.Pointer, n int) {
	for i := range n {
		switch p := unsafe.Add(first, uintptr(i)*pl.Size); {
		case pl.Type == codec.BigIntType:
			h.addWords((*big.Int)(p).Bits())
		case pl.Type == codec.BigRatType:
			h.addWords((*big.Rat)(p).Num().Bits())
			h.addWords((*big.Rat)(p).Denom().Bits())
		case pl.Kind == codec.Array:
			h.addDigits(pl.Elem, p, pl.Len)
		default:
			for j := range pl.Fields {
				if f := &pl.Fields[j]; f.Plan.HasDigits {
					h.addDigits(f.Plan, unsafe.Add(p, f.Offset), 1)
				}
			}
		}
	}
}

func (h *memoryHash) addWords(words []big.Word) {
	h.add(unsafe.Pointer(unsafe.SliceData(words)), uintptr(len(words))*unsafe.Sizeof(big.Word(0)))
}

// pins keeps the immutable values alive whose addresses are in hashed memory: the bytes of strings,
// the contents of interfaces, and the zones of times. Otherwise another value could get such an
// address, and the hash would stay the same.
type pins []unsafe.Pointer

// add adds the pins of n consecutive values.
func (s *pins) add(pl *codec.Plan, first unsafe.Pointer, n int) {
	if pl.Pins == 0 {
		return
	}
	for i := range n {
		switch p := unsafe.Add(first, uintptr(i)*pl.Size); pl.Kind {
		case codec.String:
			s.keep(unsafe.Pointer(unsafe.StringData(*(*string)(p))))
		case codec.Interface:
			s.keep((*[2]unsafe.Pointer)(p)[1]) // the data word of the interface
		case codec.Opaque: // a time.Time is the only opaque type with a pin
			s.keep(unsafe.Pointer((*time.Time)(p).Location()))
		case codec.Array:
			s.add(pl.Elem, p, pl.Len)
		default:
			for j := range pl.Fields {
				if f := &pl.Fields[j]; f.Plan.Pins > 0 {
					s.add(f.Plan, unsafe.Add(p, f.Offset), 1)
				}
			}
		}
	}
}

func (s *pins) keep(p unsafe.Pointer) {
	if p != nil {
		*s = append(*s, p)
	}
}

func (s *pins) addEntry(mapPlan *codec.Plan, key, elem unsafe.Pointer) {
	s.add(mapPlan.Key, key, 1)
	s.add(mapPlan.Elem, elem, 1)
}

// addObject adds the pins for memoryHash.addObject.
func (s *pins) addObject(object *codec.Object) {
	if object.Form != codec.FormMap {
		s.add(object.Plan, object.Addr, object.Count)
		return
	}
	if l := layoutOfMap(object.Plan); l != nil && object.Plan.Key.Pins+object.Plan.Elem.Pins > 0 {
		for t := range l.tables(object.Addr) {
			l.eachEntry(t, func(_ int, key, elem unsafe.Pointer) { s.addEntry(object.Plan, key, elem) })
		}
	}
}
