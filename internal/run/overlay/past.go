package overlay

import (
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/sys/budget"
	"farm/internal/chunk"
	"farm/scheduler"
)

// A reader can pin the current log index. From then on the overlay remembers the values that it replaces
// in the records of namespaces, so that the reader sees one version however long it takes. No writer waits
// for it. Pins are in the memory of one node, and no part of the state.

const (
	// pinIdle is the time after which a pin ends if nobody uses it. It can take up to twice as long.
	pinIdle = 30 * time.Second
	// MaxPastBytes limits the memory for replaced values. Beyond it, the oldest pins end.
	MaxPastBytes = 256 << 20
	// On a small node, the limit is the memory divided by pastParts. Any handler that runs again pins an index, so a busy
	// leader often reaches the limit.
	pastParts = 8
	// pastEntryBytes is the memory for a pin or a replaced value, without key and value.
	pastEntryBytes = 128
	// pastGroupBytes is the memory for a set in past.groups that has few keys.
	pastGroupBytes = 320
)

// past has the pins and the values that they need. The lock of the state guards it.
type past struct {
	pins   []*pin                     // the oldest first
	values map[string][]pastValue     // by key, the oldest first
	groups map[string]map[string]bool // keys of values by group, see groupOf
	bytes  int
	limit  int // of bytes
}

type pin struct {
	index uint64
	keys  []string    // records that changed while this was the newest pin
	used  atomic.Bool // since the last sweep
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
	if p == nil || len(p.pins) == 0 || !scheduler.IsNamespaceRecord(key) {
		return
	}
	newest, list := p.pins[len(p.pins)-1], p.values[key]
	if len(list) > 0 && list[len(list)-1].index == newest.index {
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
	for p.bytes += pastEntryBytes + len(key) + len(value); p.bytes > p.limit; {
		p.dropOldest()
	}
}

func (p *past) dropOldest() {
	for _, key := range p.pins[0].keys {
		list := p.values[key]
		p.bytes -= pastEntryBytes + len(key) + len(list[0].value)
		list[0] = pastValue{}
		p.values[key] = list[1:]
		if len(list) > 1 {
			continue
		}
		delete(p.values, key)
		group := groupOf(key)
		delete(p.groups[group], key)
		if len(p.groups[group]) == 0 {
			delete(p.groups, group)
			p.bytes -= pastGroupBytes
		}
	}
	p.pins[0] = nil
	p.pins, p.bytes = p.pins[1:], p.bytes-pastEntryBytes
}

// Pin keeps the namespaces of the current log index readable with Pinned. It calls settle before a new pin begins, which
// must write the changes that the state has only in memory. The caller must hold lock, under which the pins later end.
func (o *Overlay) Pin(index uint64, lock sync.Locker, settle func()) {
	if o.past == nil {
		limit := min(MaxPastBytes, budget.PartOfMemory(pastParts))
		o.past = &past{values: map[string][]pastValue{}, groups: map[string]map[string]bool{}, limit: int(limit)}
		time.AfterFunc(pinIdle, func() { o.SweepPins(lock) })
	}
	p := o.past
	if n := len(p.pins); n == 0 || p.pins[n-1].index != index {
		settle()
		p.pins, p.bytes = append(p.pins, &pin{index: index}), p.bytes+pastEntryBytes
	}
	p.pins[len(p.pins)-1].used.Store(true)
}

// SweepPins ends the oldest pins that nobody has used since the last sweep. A timer calls it while there are pins.
func (o *Overlay) SweepPins(lock sync.Locker) {
	lock.Lock()
	defer lock.Unlock()
	p := o.past
	if p == nil {
		return
	}
	for len(p.pins) > 0 && !p.pins[0].used.Load() {
		p.dropOldest()
	}
	if len(p.pins) == 0 {
		o.past = nil
		return
	}
	for _, x := range p.pins {
		x.used.Store(false)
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

// Pinned returns the named namespaces at a pinned index (see scheduler.LoadNamespaces), or nil if the pin has ended.
// An error means that a record is damaged.
func (o *Overlay) Pinned(index uint64, names []string) (*scheduler.State, error) {
	p := o.past
	if p == nil {
		return nil, nil
	}
	i := sort.Search(len(p.pins), func(i int) bool { return p.pins[i].index >= index })
	if i == len(p.pins) || p.pins[i].index != index {
		return nil, nil
	}
	p.pins[i].used.Store(true)
	return scheduler.LoadNamespaces(pinnedRecords{o, index}, names)
}

// Part returns a chunk that the current state has or that a pin keeps. It returns nil for other chunks, and for those in
// files: see InChunkFile.
func (o *Overlay) Part(current *scheduler.State, h chunk.Hash) []byte {
	if b := current.Part(h); b != nil || o.past == nil {
		return b
	}
	s, _ := scheduler.LoadNamespaces(keptRecords{o}, nil) // it cannot fail without names
	return s.Part(h)
}

// keptRecords reads any value of a record that a pin keeps. That suits chunks, which never change.
type keptRecords struct{ *Overlay }

// Get implements scheduler.Records.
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
	index uint64
}

// replaced returns the value of a record at the index, if the record has changed since.
func (r pinnedRecords) replaced(key string) (value []byte, changed bool) {
	list := r.past.values[key]
	if i := sort.Search(len(list), func(i int) bool { return list[i].index >= r.index }); i < len(list) {
		return list[i].value, true
	}
	return nil, false
}

// Get implements scheduler.Records.
func (r pinnedRecords) Get(key string) []byte {
	if value, changed := r.replaced(key); changed {
		return value
	}
	return r.Overlay.Get(key)
}

// Scan implements scheduler.Records for a prefix that has a group.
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
