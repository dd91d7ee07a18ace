package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Delta contains the items that a task adds, changes and removes in its namespace. The
// lists must be sorted by key. The delta of a Patch task can also have conditions on the current
// state: Require and At.
type Delta struct {
	Require []Item // items whose stored value must begin with Value; if Value is nil, the item must be absent
	At      uint64 // version that the namespace must have, plus 1; 0: any version
	Put     []Item
	Delete  []string
}

// Sort sorts the lists of the delta by key.
func (d *Delta) Sort() {
	byKey := func(a, b Item) int { return strings.Compare(a.Key, b.Key) }
	slices.SortFunc(d.Require, byKey)
	slices.SortFunc(d.Put, byKey)
	slices.Sort(d.Delete)
}

// Empty reports whether the delta has no effect.
func (d *Delta) Empty() bool { return len(d.Put) == 0 && len(d.Delete) == 0 }

// Size returns the bytes of the put items in the delta itself. For a value in chunks, it
// counts the hashes.
func (d *Delta) Size() (n int) {
	for i := range d.Put {
		it := &d.Put[i]
		n += len(it.Key) + len(it.Value)
		if it.Manifest != nil {
			n += chunk.HashBytes * len(it.Manifest.Chunks)
		}
	}
	return n
}

// Total returns the bytes of the put items, including values in chunks.
func (d *Delta) Total() (n uint64) {
	for i := range d.Put {
		n += uint64(len(d.Put[i].Key)) + d.Put[i].Size()
	}
	return n
}

// HasChunks reports whether a put value is in chunks.
func (d *Delta) HasChunks() bool {
	return slices.ContainsFunc(d.Put, func(it Item) bool { return it.Manifest != nil })
}

// OutcomeOf reports whether a delta changes an item, and returns the new item, or nil for a
// removal.
func (d *Delta) OutcomeOf(key string) (it *Item, changes bool) {
	at, isPut := slices.BinarySearchFunc(d.Put, key, func(it Item, key string) int { return strings.Compare(it.Key, key) })
	if isPut {
		return &d.Put[at], true
	}
	_, isDeleted := slices.BinarySearch(d.Delete, key)
	return nil, isDeleted
}

// HasItem reports whether a list that is sorted by key has an item.
func HasItem(items []Item, key string) bool {
	_, found := slices.BinarySearchFunc(items, key, func(it Item, key string) int { return strings.Compare(it.Key, key) })
	return found
}

// Check checks the keys and the limits of a delta. maxTotal is the limit for all bytes, including
// values in chunks.
func (d *Delta) Check(maxTotal, level uint64) Result {
	putKey := func(i int) string { return d.Put[i].Key }
	deletedKey := func(i int) string { return d.Delete[i] }
	if !areValidKeys(len(d.Put), putKey) || !areValidKeys(len(d.Delete), deletedKey) {
		return Refuse(Invalid, "the change of the namespace is malformed: its keys are not in order, or have not 1 to %d bytes", MaxItemKey)
	}
	if n := d.Size(); n > MaxChangeBytes {
		return Refuse(Limit, "the change of the namespace has %d bytes that are not in parts, the limit is %d", n, MaxChangeBytes)
	}
	for i := range d.Put {
		switch it := &d.Put[i]; {
		case it.Size() > maxValueAt(level):
			return Refuse(Limit, "item %s has %d bytes, the limit is %d", it.Key, it.Size(), maxValueAt(level))
		case it.Manifest != nil && len(it.Manifest.Chunks) == 0:
			return Refuse(Invalid, "item %s has no parts", it.Key)
		}
	}
	if n := d.Total(); n > maxTotal {
		return Refuse(Limit, "the change of the namespace has %d bytes, the limit is %d", n, maxTotal)
	}
	return Result{Code: OK}
}

// areValidKeys reports whether the keys of a list have valid lengths, and ascend strictly.
func areValidKeys(count int, keyAt func(int) string) bool {
	for i := range count {
		key := keyAt(i)
		isInOrder := i == 0 || keyAt(i-1) < key
		if key == "" || len(key) > MaxItemKey || !isInOrder {
			return false
		}
	}
	return true
}

// Encode returns the delta as the Body of a Patch task or, if HasChunks, of a PatchChunks task.
func (d *Delta) Encode() []byte {
	b := d.append(nil)
	if d.HasChunks() {
		b = d.appendChunked(b)
	}
	return b
}

// append appends the delta without its items in chunks.
func (d *Delta) append(b []byte) []byte {
	b = wire.AppendUint(b, d.At)
	b = wire.AppendUint(b, uint64(len(d.Require)))
	for _, it := range d.Require {
		b = wire.AppendString(b, it.Key)
		b = wire.AppendBool(b, it.Value != nil)
		if it.Value != nil {
			b = wire.AppendBytes(b, it.Value)
		}
	}
	b = wire.AppendUint(b, uint64(len(d.Put)-d.countChunked()))
	for i := range d.Put {
		if it := &d.Put[i]; it.Manifest == nil {
			b = wire.AppendString(b, it.Key)
			b = wire.AppendBytes(b, it.Value)
		}
	}
	return AppendStrings(b, d.Delete)
}

// appendChunked appends the put items that are in chunks.
func (d *Delta) appendChunked(b []byte) []byte {
	b = wire.AppendUint(b, uint64(d.countChunked()))
	for i := range d.Put {
		if m := d.Put[i].Manifest; m != nil {
			b = m.AppendTo(wire.AppendString(b, d.Put[i].Key))
		}
	}
	return b
}

// countChunked returns the number of put items that are in chunks.
func (d *Delta) countChunked() (n int) {
	for i := range d.Put {
		if d.Put[i].Manifest != nil {
			n++
		}
	}
	return n
}

// DecodeDelta decodes the result of Encode. Error: wire.ErrCorrupt.
func DecodeDelta(b []byte) (Delta, error) {
	r := wire.NewReader(b)
	delta := readDelta(r)
	if hasMore(r) { // items in chunks follow
		delta.readChunked(r)
	}
	return delta, r.Done()
}

// readDelta reads the result of Delta.append.
func readDelta(r *wire.Reader) (delta Delta) {
	delta.At = r.Uint()
	for range r.Count() {
		it := Item{Key: r.String()}
		if r.Bool() {
			it.Value = r.Bytes()
			if it.Value == nil {
				it.Value = []byte{} // nil would require the item to be absent
			}
		}
		delta.Require = append(delta.Require, it)
	}
	for range r.Count() {
		delta.Put = append(delta.Put, Item{Key: r.String(), Value: r.Bytes()})
	}
	for range r.Count() {
		delta.Delete = append(delta.Delete, r.String())
	}
	return delta
}

// readChunked reads the result of appendChunked into the delta.
func (d *Delta) readChunked(r *wire.Reader) {
	for range r.Count() {
		d.Put = append(d.Put, Item{Key: r.String(), Manifest: new(chunk.ReadManifest(r))})
	}
	// Put must be sorted as a whole.
	slices.SortStableFunc(d.Put, func(a, b Item) int { return strings.Compare(a.Key, b.Key) })
}
