package overlay

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/memory"
	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A reader can pin the current log index. From then on the overlay remembers the values that it
// replaces in the records of namespaces, so that the reader sees one version however long it takes.
// No writer waits for it. Pins are in the memory of one node, and no part of the state.
//
// A replaced value is saved once, for the newest pin. A reader at an older index takes the first
// saved value at or after its index, or the current value if there is none.
//
// Most pins end when nobody has used them for a while. A scan, which reads many namespaces, instead
// holds its pin until it releases it.

const (
	// pinIdle is the time after which a pin ends if nobody uses it. It can take up to twice as
	// long.
	pinIdle = 30 * time.Second
	// MaxPastBytes limits the memory for replaced values. Beyond it, the oldest pins end, and those
	// of scans end last.
	MaxPastBytes = 256 << 20
	// On a small node, the limit is the memory divided by pastParts. Any handler that runs again
	// pins an index, so a busy leader often reaches the limit.
	pastParts = 8
	// pastEntryBytes is the memory for a pin or a replaced value, without key and value.
	pastEntryBytes = 128
	// pastGroupBytes is the memory for a set in past.groups that has few keys.
	pastGroupBytes = 320
	// The values of ended pins are forgotten in portions, between which the state is unlocked.
	tidyPortion = 1000
	tidyPause   = time.Millisecond
)

// past has the pins and the values that they need. The lock of the state guards it.
type past struct {
	lock  sync.Locker
	limit int // of bytes

	pins   []*pin                     // the oldest first
	held   []*pin                     // those that scans hold
	ended  []*pin                     // no longer in pins, but some of their keys are still in values
	values map[string][]pastValue     // by key, the oldest first
	groups map[string]map[string]bool // keys of values by group, see groupOf
	bytes  int

	isTidying bool // a timer will call tidy
}

type pin struct {
	index    uint64
	keys     []string    // records that have a pastValue with this index
	used     atomic.Bool // since the last sweep
	isShared bool        // it has a reader that is no scan, and so never releases it
	hold     *hold       // nil unless a scan holds it
}

// pastValue is the value of a record at a pinned index, and at the earlier ones since its previous
// pastValue. It is nil if the record did not exist.
type pastValue struct {
	index uint64
	value []byte
}

// remember saves a record before its change, if a pin needs it.
func (o *Overlay) remember(key string) {
	p := o.past
	if p == nil || len(p.pins) == 0 || !record.IsNamespaceRecord(key) {
		return
	}
	newest, list := p.pins[len(p.pins)-1], p.values[key]
	if len(list) > 0 && list[len(list)-1].index >= newest.index {
		return
	}
	value := o.Get(key)
	p.values[key], newest.keys = append(list, pastValue{newest.index, value}), append(newest.keys, key)
	group := groupOf(key)
	if p.groups[group] == nil {
		p.groups[group] = map[string]bool{}
		p.bytes += pastGroupBytes
	}
	p.groups[group][key] = true
	p.grow(pastEntryBytes + len(key) + len(value))
}

// grow counts further memory, and ends pins until the rest fits.
func (p *past) grow(bytes int) {
	for p.bytes += bytes; p.bytes > p.limit; {
		if len(p.ended) > 0 {
			p.forgetOne()
			continue
		}
		// End the oldest pin that no scan holds, or else the oldest of all.
		p.end(max(slices.IndexFunc(p.pins, func(x *pin) bool { return x.hold == nil }), 0))
	}
}

// end ends the pin at a position.
func (p *past) end(at int) {
	x := p.pins[at]
	p.pins = deleteNearFront(p.pins, at)
	p.retire(x)
	p.startTidying()
}

// deleteNearFront removes an element by moving those before it.
func deleteNearFront[T any](list []T, at int) []T {
	copy(list[1:], list[:at])
	clear(list[:1])
	return list[1:]
}

// retire records that a pin has left the list.
func (p *past) retire(x *pin) {
	p.endHold(x)
	p.ended = append(p.ended, x)
}

// startTidying frees the values that no pin needs. It does so at once if no pin is left.
func (p *past) startTidying() {
	switch {
	case len(p.pins) == 0:
		p.ended, p.values, p.groups, p.bytes = nil, map[string][]pastValue{}, map[string]map[string]bool{}, 0
	case len(p.ended) > 0 && !p.isTidying:
		p.isTidying = true
		time.AfterFunc(tidyPause, p.tidy)
	}
}

func (p *past) tidy() {
	p.lock.Lock()
	defer p.lock.Unlock()
	for i := 0; i < tidyPortion && len(p.ended) > 0; i++ {
		p.forgetOne()
	}
	p.isTidying = false
	p.startTidying()
}

// forgetOne takes one value away from the first ended pin. The previous pin inherits that value if
// it has none for the record, because the record has then not changed between the two pins.
func (p *past) forgetOne() {
	x := p.ended[0]
	if len(x.keys) == 0 {
		p.ended, p.bytes = deleteNearFront(p.ended, 0), p.bytes-pastEntryBytes
		return
	}
	key := x.keys[0]
	x.keys = x.keys[1:]
	list := p.values[key]
	at := sort.Search(len(list), func(i int) bool { return list[i].index >= x.index })
	// older is the number of the remaining pins up to the index of x.
	if older, _ := p.find(x.index + 1); older > 0 {
		if heir := p.pins[older-1]; at == 0 || list[at-1].index < heir.index {
			list[at].index, heir.keys = heir.index, append(heir.keys, key)
			return
		}
	}
	p.bytes -= pastEntryBytes + len(key) + len(list[at].value)
	p.values[key] = deleteNearFront(list, at)
	if len(list) > 1 {
		return
	}
	delete(p.values, key)
	group := groupOf(key)
	delete(p.groups[group], key)
	if len(p.groups[group]) == 0 {
		delete(p.groups, group)
		p.bytes -= pastGroupBytes
	}
}

// find returns the position of the first pin whose index is at least the given one, and whether the
// two are equal.
func (p *past) find(index uint64) (at int, found bool) {
	if p == nil {
		return 0, false
	}
	return slices.BinarySearchFunc(p.pins, index, func(x *pin, index uint64) int { return cmp.Compare(x.index, index) })
}

// use returns the pin of an index, or nil if it has ended. The next sweep then leaves that pin
// alone.
func (p *past) use(index uint64) *pin {
	at, found := p.find(index)
	if !found {
		return nil
	}
	p.pins[at].used.Store(true)
	return p.pins[at]
}

// Pin keeps the namespaces of the current log index readable with Pinned. It calls settle before a
// new pin begins, which must write the changes that the state has only in memory. The caller must
// hold lock, under which the pins later end.
func (o *Overlay) Pin(index uint64, lock sync.Locker, settle func()) {
	o.pin(index, lock, settle).isShared = true
}

func (o *Overlay) pin(index uint64, lock sync.Locker, settle func()) *pin {
	if o.past == nil {
		limit := min(MaxPastBytes, memory.PartOfLimit(pastParts))
		o.past = &past{lock: lock, values: map[string][]pastValue{}, groups: map[string]map[string]bool{}, limit: int(limit)}
		time.AfterFunc(pinIdle, func() { o.SweepPins(lock) })
	}
	p := o.past
	if n := len(p.pins); n == 0 || p.pins[n-1].index != index {
		settle()
		p.pins, p.bytes = append(p.pins, &pin{index: index}), p.bytes+pastEntryBytes
	}
	return p.use(index)
}

// SweepPins ends the pins that nobody has used since the last sweep, and those that were held for
// too long. A timer calls it while there are pins.
func (o *Overlay) SweepPins(lock sync.Locker) {
	lock.Lock()
	defer lock.Unlock()
	p := o.past
	if p == nil {
		return
	}
	for _, x := range p.held {
		x.hold.age += pinIdle
	}
	p.pins = slices.DeleteFunc(p.pins, func(x *pin) bool {
		isOverdue := x.hold != nil && x.hold.age > MaxHold
		if x.used.Swap(false) && !isOverdue {
			return false
		}
		p.retire(x)
		return true
	})
	p.startTidying()
	if len(p.pins) == 0 {
		o.past = nil
		return
	}
	time.AfterFunc(pinIdle, func() { o.SweepPins(lock) })
}

// PastBytes returns the memory of the pins and of the values that they keep.
func (o *Overlay) PastBytes() int {
	if o.past == nil {
		return 0
	}
	return o.past.bytes
}

// Pinned returns the named namespaces at a pinned index (see scheduler.LoadNamespaces), or nil if
// the pin has ended. An error means that a record is damaged.
func (o *Overlay) Pinned(index uint64, names []string) (*scheduler.State, error) {
	x := o.past.use(index)
	if x == nil {
		return nil, nil
	}
	return scheduler.LoadNamespaces(pinnedRecords{o, x}, names)
}

// Part returns a chunk that the current state has or that a pin keeps. It returns nil for other
// chunks, and for those in files: see InChunkFile.
func (o *Overlay) Part(current *scheduler.State, h chunk.Hash) []byte {
	if b := current.Part(h); b != nil || o.past == nil {
		return b
	}
	s, _ := scheduler.LoadNamespaces(keptRecords{o}, nil) // it cannot fail without names
	return s.Part(h)
}

// keptRecords reads any value of a record that a pin keeps. That suits chunks, which never change.
type keptRecords struct{ *Overlay }

// Get implements record.Records.
func (r keptRecords) Get(key string) []byte {
	for _, v := range r.past.values[key] {
		if v.value != nil {
			return v.value
		}
	}
	return nil
}

// pinnedRecords reads the records of namespaces at a pinned index.
type pinnedRecords struct {
	*Overlay
	at *pin
}

// Moment lets the scheduler read the members of loops as they were at the index.
func (r pinnedRecords) Moment() *record.ScanMoment { return r.at.moment() }

// replaced returns the value of a record at the index, if the record has changed since.
func (r pinnedRecords) replaced(key string) (value []byte, changed bool) {
	list := r.past.values[key]
	if i := sort.Search(len(list), func(i int) bool { return list[i].index >= r.at.index }); i < len(list) {
		return list[i].value, true
	}
	return nil, false
}

// Get implements record.Records.
func (r pinnedRecords) Get(key string) []byte {
	if value, changed := r.replaced(key); changed {
		return value
	}
	return r.Overlay.Get(key)
}

// Scan implements record.Records for a prefix that has a group.
func (r pinnedRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	var all []Record
	r.Overlay.Scan(prefix, from, func(key string, value []byte) bool {
		if _, changed := r.replaced(key); !changed {
			all = append(all, Record{key, value})
		}
		return true
	})
	for key := range r.past.groups[groupOf(prefix)] {
		if value, _ := r.replaced(key); value != nil && key >= from && strings.HasPrefix(key, prefix) {
			all = append(all, Record{key, value})
		}
	}
	slices.SortFunc(all, func(a, b Record) int { return strings.Compare(a.Key, b.Key) })
	for _, x := range all {
		if !fn(x.Key, x.Value) {
			return
		}
	}
}
