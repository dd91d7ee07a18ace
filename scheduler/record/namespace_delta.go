package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Delta contains the items that a task adds, changes and removes in its namespace. The
// lists must be sorted by key. A patch can also have conditions on the current state.
type Delta struct {
	Require []Item // items whose stored value must begin with Value; if Value is nil, the item must be absent
	At      uint64 // version that the namespace must have, plus 1; 0: any version
	Put     []Item
	Delete  []string
}

// Sort sorts the lists of the change by key.
func (c *Delta) Sort() {
	byKey := func(a, b Item) int { return strings.Compare(a.Key, b.Key) }
	slices.SortFunc(c.Require, byKey)
	slices.SortFunc(c.Put, byKey)
	slices.Sort(c.Delete)
}

// Empty reports whether the change has no effect.
func (c *Delta) Empty() bool { return len(c.Put) == 0 && len(c.Delete) == 0 }

// Size returns the bytes of the put items in the change itself. For a value in chunks, it
// counts the hashes.
func (c *Delta) Size() (n int) {
	for i := range c.Put {
		it := &c.Put[i]
		n += len(it.Key) + len(it.Value)
		if it.Manifest != nil {
			n += chunk.HashBytes * len(it.Manifest.Chunks)
		}
	}
	return n
}

// Total returns the bytes of the put items, including values in chunks.
func (c *Delta) Total() (n uint64) {
	for i := range c.Put {
		n += uint64(len(c.Put[i].Key)) + c.Put[i].Size()
	}
	return n
}

// HasChunks reports whether a put value is in chunks.
func (c *Delta) HasChunks() bool {
	return slices.ContainsFunc(c.Put, func(it Item) bool { return it.Manifest != nil })
}

// Check checks the keys and the limits of a change. total is the limit for all bytes, including
// values in chunks.
func (c *Delta) Check(total, level uint64) Result {
	ordered := func(n int, key func(int) string) bool {
		for i := range n {
			if k := key(i); k == "" || len(k) > MaxItemKey || (i > 0 && key(i-1) >= k) {
				return false
			}
		}
		return true
	}
	if !ordered(len(c.Put), func(i int) string { return c.Put[i].Key }) || !ordered(len(c.Delete), func(i int) string { return c.Delete[i] }) {
		return Refuse(Invalid, "the change of the namespace is malformed: its keys are not in order, or have not 1 to %d bytes", MaxItemKey)
	}
	if n := c.Size(); n > MaxChangeBytes {
		return Refuse(Limit, "the change of the namespace has %d bytes that are not in parts, the limit is %d", n, MaxChangeBytes)
	}
	for i := range c.Put {
		switch it := &c.Put[i]; {
		case it.Size() > maxValueAt(level):
			return Refuse(Limit, "item %s has %d bytes, the limit is %d", it.Key, it.Size(), maxValueAt(level))
		case it.Manifest != nil && len(it.Manifest.Chunks) == 0:
			return Refuse(Invalid, "item %s has no parts", it.Key)
		}
	}
	if n := c.Total(); n > total {
		return Refuse(Limit, "the change of the namespace has %d bytes, the limit is %d", n, total)
	}
	return Result{Code: OK}
}

// Encode returns the change as the Body of a Patch task or, if HasChunks, of a PatchChunks task.
func (c *Delta) Encode() []byte {
	b := c.append(nil)
	if c.HasChunks() {
		b = c.appendParts(b)
	}
	return b
}

// append appends the change without its items in chunks.
func (c *Delta) append(b []byte) []byte {
	b = wire.AppendUint(b, c.At)
	b = wire.AppendUint(b, uint64(len(c.Require)))
	for _, it := range c.Require {
		b = wire.AppendString(b, it.Key)
		b = wire.AppendBool(b, it.Value != nil)
		if it.Value != nil {
			b = wire.AppendBytes(b, it.Value)
		}
	}
	whole := len(c.Put) // counts the items that are not in chunks
	for i := range c.Put {
		if c.Put[i].Manifest != nil {
			whole--
		}
	}
	b = wire.AppendUint(b, uint64(whole))
	for i := range c.Put {
		if it := &c.Put[i]; it.Manifest == nil {
			b = wire.AppendString(b, it.Key)
			b = wire.AppendBytes(b, it.Value)
		}
	}
	b = wire.AppendUint(b, uint64(len(c.Delete)))
	for _, k := range c.Delete {
		b = wire.AppendString(b, k)
	}
	return b
}

// appendParts appends the put items that are in chunks.
func (c *Delta) appendParts(b []byte) []byte {
	n := 0
	for i := range c.Put {
		if c.Put[i].Manifest != nil {
			n++
		}
	}
	b = wire.AppendUint(b, uint64(n))
	for i := range c.Put {
		if m := c.Put[i].Manifest; m != nil {
			b = m.AppendTo(wire.AppendString(b, c.Put[i].Key))
		}
	}
	return b
}

// DecodeDelta decodes the result of Encode. Error: wire.ErrCorrupt.
func DecodeDelta(b []byte) (Delta, error) {
	r := wire.NewReader(b)
	c := readChange(r)
	if len(r.Rest()) > 0 { // items in chunks follow
		c.readParts(r)
	}
	return c, r.Done()
}

// readChange reads the result of Delta.append.
func readChange(r *wire.Reader) (c Delta) {
	c.At = r.Uint()
	for range r.Count() {
		it := Item{Key: r.String()}
		if r.Bool() {
			it.Value = r.Bytes()
			if it.Value == nil {
				it.Value = []byte{} // nil would require the item to be absent
			}
		}
		c.Require = append(c.Require, it)
	}
	for range r.Count() {
		c.Put = append(c.Put, Item{Key: r.String(), Value: r.Bytes()})
	}
	for range r.Count() {
		c.Delete = append(c.Delete, r.String())
	}
	return c
}

// readParts reads the result of appendParts into the change.
func (c *Delta) readParts(r *wire.Reader) {
	for range r.Count() {
		it := Item{Key: r.String()}
		m := chunk.ReadManifest(r)
		it.Manifest = &m
		c.Put = append(c.Put, it)
	}
	// Merge the new items with the small ones.
	slices.SortStableFunc(c.Put, func(a, b Item) int { return strings.Compare(a.Key, b.Key) })
}
