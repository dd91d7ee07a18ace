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
	// On a small node, the limit is the memory divided by pastMemoryDivisor. Any handler that runs
	// again pins an index, so a busy leader often reaches the limit.
	pastMemoryDivisor = 8
	// pastEntryBytes is the memory for a pin or a replaced value, without key and value.
	pastEntryBytes = 128
	// pastGroupBytes is the memory for a set in past.groups that has few keys.
	pastGroupBytes = 320
	// The values of ended pins are forgotten in portions, between which the state is unlocked.
	cleanupPortion = 1000
	cleanupPause   = time.Millisecond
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

	cleanupScheduled bool // a timer will call cleanUp
}

type pin struct {
	index          uint64
	keys           []string    // records that have a pastValue with this index
	used           atomic.Bool // since the last SweepPins
	hasPlainReader bool        // it has a reader that is no scan, and so never releases it
	hold           *hold       // nil unless a scan holds it
}

// pastValue is the value of a record at a pinned index, and at the earlier ones since its previous
// pastValue. It is nil if the record did not exist.
type pastValue struct {
	index uint64
	value []byte
}

// saveForPins saves a record before its change, if a pin needs it.
func (o *Overlay) saveForPins(key string) {
	p := o.past
	if p == nil || len(p.pins) == 0 || !record.IsNamespaceRecord(key) {
		return
	}
	newest := p.pins[len(p.pins)-1]
	versions := p.values[key]
	if len(versions) > 0 && versions[len(versions)-1].index >= newest.index {
		return // the record has changed before, and was saved then
	}
	value := o.Get(key)
	p.values[key] = append(versions, pastValue{index: newest.index, value: value})
	newest.keys = append(newest.keys, key)
	group := groupOf(key)
	if p.groups[group] == nil {
		p.groups[group] = map[string]bool{}
		p.bytes += pastGroupBytes
	}
	p.groups[group][key] = true
	p.addBytes(pastEntryBytes + len(key) + len(value))
}

// addBytes counts further memory, and ends pins until the rest fits.
func (p *past) addBytes(bytes int) {
	p.bytes += bytes
	for p.bytes > p.limit {
		if len(p.ended) > 0 {
			p.forgetOne()
			continue
		}
		// End the oldest pin that no scan holds, or else the oldest of all.
		unheld := slices.IndexFunc(p.pins, func(pinned *pin) bool { return pinned.hold == nil })
		p.endPinAt(max(unheld, 0))
	}
}

// endPinAt ends the pin at a position in p.pins.
func (p *past) endPinAt(at int) {
	pinned := p.pins[at]
	p.pins = deleteNearFront(p.pins, at)
	p.retire(pinned)
	p.scheduleCleanup()
}

// deleteNearFront removes an element by moving those before it.
func deleteNearFront[T any](list []T, at int) []T {
	copy(list[1:], list[:at])
	clear(list[:1])
	return list[1:]
}

// retire ends the hold of a pin that has left p.pins, and queues its values for cleanUp.
func (p *past) retire(pinned *pin) {
	p.endHold(pinned)
	p.ended = append(p.ended, pinned)
}

// scheduleCleanup starts a timer that frees the values of ended pins. If no pin is left, it frees
// all values at once.
func (p *past) scheduleCleanup() {
	switch {
	case len(p.pins) == 0:
		p.ended = nil
		p.values = map[string][]pastValue{}
		p.groups = map[string]map[string]bool{}
		p.bytes = 0
	case len(p.ended) > 0 && !p.cleanupScheduled:
		p.cleanupScheduled = true
		time.AfterFunc(cleanupPause, p.cleanUp)
	}
}

// cleanUp frees one portion of the values of ended pins.
func (p *past) cleanUp() {
	p.lock.Lock()
	defer p.lock.Unlock()
	for i := 0; i < cleanupPortion && len(p.ended) > 0; i++ {
		p.forgetOne()
	}
	p.cleanupScheduled = false
	p.scheduleCleanup()
}

// forgetOne takes one value away from the first ended pin. The previous pin inherits that value if
// it has none for the record, because the record has then not changed between the two pins.
func (p *past) forgetOne() {
	ended := p.ended[0]
	if len(ended.keys) == 0 {
		p.ended = deleteNearFront(p.ended, 0)
		p.bytes -= pastEntryBytes
		return
	}
	key := ended.keys[0]
	ended.keys = ended.keys[1:]
	versions := p.values[key]
	at := sort.Search(len(versions), func(i int) bool { return versions[i].index >= ended.index })
	if olderPins, _ := p.find(ended.index + 1); olderPins > 0 {
		heir := p.pins[olderPins-1] // the newest remaining pin up to the index of the ended one
		heirHasValue := at > 0 && versions[at-1].index >= heir.index
		if !heirHasValue {
			versions[at].index = heir.index
			heir.keys = append(heir.keys, key)
			return
		}
	}
	p.bytes -= pastEntryBytes + len(key) + len(versions[at].value)
	p.values[key] = deleteNearFront(versions, at)
	if len(versions) > 1 { // other values of the record remain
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
	return slices.BinarySearchFunc(p.pins, index, func(pinned *pin, index uint64) int { return cmp.Compare(pinned.index, index) })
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
	o.pin(index, lock, settle).hasPlainReader = true
}

// pin returns the pin of the current log index, and creates it if necessary.
func (o *Overlay) pin(index uint64, lock sync.Locker, settle func()) *pin {
	if o.past == nil {
		limit := min(MaxPastBytes, memory.PartOfLimit(pastMemoryDivisor))
		o.past = &past{lock: lock, values: map[string][]pastValue{}, groups: map[string]map[string]bool{}, limit: int(limit)}
		time.AfterFunc(pinIdle, func() { o.SweepPins(lock) })
	}
	p := o.past
	if n := len(p.pins); n == 0 || p.pins[n-1].index != index {
		settle()
		p.pins = append(p.pins, &pin{index: index})
		p.bytes += pastEntryBytes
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
	for _, pinned := range p.held {
		pinned.hold.age += pinIdle
	}
	p.pins = slices.DeleteFunc(p.pins, func(pinned *pin) bool {
		isOverdue := pinned.hold != nil && pinned.hold.age > MaxHold
		if pinned.used.Swap(false) && !isOverdue {
			return false
		}
		p.retire(pinned)
		return true
	})
	p.scheduleCleanup()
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
	pinned := o.past.use(index)
	if pinned == nil {
		return nil, nil
	}
	return scheduler.LoadNamespaces(pinnedRecords{o, pinned}, names)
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

// Scan implements record.Records for a prefix that has a group (see groupOf). It combines the
// records that have not changed since the pin with the saved values of the others.
func (r pinnedRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	var all []Record
	r.Overlay.Scan(prefix, from, func(key string, value []byte) bool {
		if _, changed := r.replaced(key); !changed {
			all = append(all, Record{Key: key, Value: value})
		}
		return true
	})
	for key := range r.past.groups[groupOf(prefix)] {
		if value, _ := r.replaced(key); value != nil && key >= from && strings.HasPrefix(key, prefix) {
			all = append(all, Record{Key: key, Value: value})
		}
	}
	slices.SortFunc(all, func(a, b Record) int { return strings.Compare(a.Key, b.Key) })
	for _, rec := range all {
		if !fn(rec.Key, rec.Value) {
			return
		}
	}
}
