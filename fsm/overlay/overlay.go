package overlay

import (
	"slices"
	"strings"
)

// Base has the stored records.
type Base interface {
	// Get returns the value of a record, or nil if the record does not exist.
	Get(key string) []byte
	// Scan is like record.Records.Scan. It reports whether fn always returned true.
	Scan(prefix, from string, fn func(key string, value func() []byte) bool) bool
}

// Overlay implements record.Records. It combines the stored records with changed records that are
// only in memory. Several goroutines can read it at the same time, but not during a write.
type Overlay struct {
	Base    Base        // nil for a node in memory
	Current *Generation // changed since the last freeze
	Frozen  *Generation // being written to the base; nil between two flushes
	Files   Files       // nil for a node in memory, and until the overlay belongs to a machine
	past    *past       // earlier values for pinned log indexes; nil without any
}

// New returns an overlay without changes. base can be nil.
func New(base Base) *Overlay { return &Overlay{Base: base, Current: NewGeneration(nil)} }

// Freeze makes the current generation the frozen one, and begins a new one.
func (o *Overlay) Freeze() { o.Frozen, o.Current = o.Current, NewGeneration(o.Current) }

// CompactEvery is the number of log entries after which an overlay without a base needs Compact.
const CompactEvery = 4096

// Compact forgets the deleted records. It takes the place of the flushes if there is no base.
func (o *Overlay) Compact() {
	old := o.Current
	o.Current = NewGeneration(old)
	for _, r := range old.Records {
		if value, _ := old.Get(r.Key); value != nil {
			o.Current.Put(r.Key, value)
		}
	}
}

// itemPrefix begins the keys of the items of namespaces.
const itemPrefix = "i/"

// Generation is a set of changed records, which one flush writes together. Only its methods may
// change its fields.
type Generation struct {
	Records []Record // in the order of their first change
	Bytes   int      // size of all keys and values ever put, an upper bound for the size of Records
	Chunks  int      // number of changes of chunks
	Items   int      // number of Records that are items of namespaces
	// Heads has the first byte of each value from PutJoined, by key. Records has only the rest of
	// such a value.
	Heads map[string][]byte

	indexes  map[string]int32    // key → index in Records
	lastKeys [1 << 8]string      // first byte of a key → greatest key that begins with it
	groups   map[string][]string // group (see groupOf) → its keys, to make the scan of one group fast
}

// Record is a changed record. A nil value means that the record was deleted.
type Record struct {
	Key   string
	Value []byte
}

// maxPreallocated is the greatest number of records for which NewGeneration allocates memory in
// advance.
const maxPreallocated = 1 << 15

// NewGeneration returns an empty generation with capacity for as many records as like contains.
// like can be nil.
func NewGeneration(like *Generation) *Generation {
	capacity := 0
	if like != nil {
		capacity = min(len(like.Records), maxPreallocated)
	}
	return &Generation{indexes: make(map[string]int32, capacity), Records: make([]Record, 0, capacity), groups: map[string][]string{}, Heads: map[string][]byte{}}
}

// Sorted returns the records in ascending order of their keys. The first byte of a key is the kind
// of the record. Records of one kind are usually almost in order, so it is cheap to sort each kind
// separately.
func (g *Generation) Sorted() []Record {
	// A counting sort by the first byte: ends[b] is the position after the last record of kind b.
	var ends [1 << 8]int
	for i := range g.Records {
		ends[g.Records[i].Key[0]]++
	}
	for i := 1; i < len(ends); i++ {
		ends[i] += ends[i-1]
	}
	out := make([]Record, len(g.Records))
	var next [1 << 8]int // for each kind, the position of its next record
	copy(next[1:], ends[:])
	for _, r := range g.Records {
		out[next[r.Key[0]]] = r
		next[r.Key[0]]++
	}
	from := 0
	for _, end := range ends {
		slices.SortFunc(out[from:end], func(a, b Record) int { return strings.Compare(a.Key, b.Key) })
		from = end
	}
	return out
}

// groupOf returns the key up to and including its second slash. The items of one namespace form
// one group. A key with fewer than two slashes belongs to no group, and the result is empty.
func groupOf(key string) string {
	i := strings.IndexByte(key, '/')
	if i < 0 {
		return ""
	}
	j := strings.IndexByte(key[i+1:], '/')
	if j < 0 {
		return ""
	}
	return key[:i+1+j+1]
}

// Put changes a record. A nil value deletes it.
func (g *Generation) Put(key string, value []byte) {
	g.Bytes += len(key) + len(value)
	if strings.HasPrefix(key, ChunkPrefix) || strings.HasPrefix(key, ChunkFilePrefix) {
		g.Chunks++
	}
	// A key that is greater than all others of its kind is new, and needs no lookup. That is true
	// for most new records.
	if greatest := &g.lastKeys[key[0]]; key > *greatest {
		*greatest = key
	} else if i, known := g.indexes[key]; known {
		g.Records[i].Value = value
		delete(g.Heads, key)
		return
	}
	g.indexes[key] = int32(len(g.Records))
	g.Records = append(g.Records, Record{Key: key, Value: value})
	if strings.HasPrefix(key, itemPrefix) {
		g.Items++
	}
	if group := groupOf(key); group != "" {
		g.groups[group] = append(g.groups[group], key)
	}
}

// Get returns the value that the generation has for the key, and whether the generation contains
// the key. The value of a deleted record is nil.
func (g *Generation) Get(key string) (value []byte, known bool) {
	if g == nil || key > g.lastKeys[key[0]] {
		return nil, false // the usual case: new IDs are greater than all existing ones
	}
	i, known := g.indexes[key]
	if !known {
		return nil, false
	}
	if head := g.Heads[key]; head != nil {
		return slices.Concat(head, g.Records[i].Value), true
	}
	return g.Records[i].Value, true
}

// appendKeys appends the keys that begin with prefix and are not less than from, in no particular
// order.
func (g *Generation) appendKeys(keys []string, prefix, from string) []string {
	if g == nil {
		return keys
	}
	if group := groupOf(prefix); group != "" {
		for _, k := range g.groups[group] {
			if k >= from && strings.HasPrefix(k, prefix) {
				keys = append(keys, k)
			}
		}
		return keys
	}
	for i := range g.Records {
		if k := g.Records[i].Key; k >= from && strings.HasPrefix(k, prefix) {
			keys = append(keys, k)
		}
	}
	return keys
}

// changed returns the value that the generations have for the key, and whether one of them
// contains the key.
func (o *Overlay) changed(key string) (value []byte, known bool) {
	value, known = o.Current.Get(key)
	if !known {
		value, known = o.Frozen.Get(key)
	}
	return value, known
}

// Get implements record.Records.
func (o *Overlay) Get(key string) []byte {
	if v, known := o.changed(key); known || o.Base == nil {
		return v
	}
	return o.Base.Get(key)
}

// Put implements record.Records.
func (o *Overlay) Put(key string, value []byte) {
	if value == nil { // in a generation, nil means a deleted record
		value = []byte{}
	}
	o.saveForPins(key)
	o.reportChunkFile(key)
	o.Current.Put(key, value)
}

// PutJoined is Put for a value in two pieces. The scheduler uses it for chunks, whose bytes then
// stay in their log entry until the flush.
func (o *Overlay) PutJoined(key string, first byte, rest []byte) {
	o.Put(key, rest)
	o.Current.Heads[key] = []byte{first}
}

// Delete implements record.Records.
func (o *Overlay) Delete(key string) {
	o.saveForPins(key)
	o.reportChunkFile(key)
	o.Current.Put(key, nil)
}

// Scan implements record.Records. It merges the changed records with the stored ones, in the order
// of their keys. fn must not change records.
func (o *Overlay) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	// pending has the changed keys that the scan has not reached yet.
	pending := o.Current.appendKeys(nil, prefix, from)
	pending = o.Frozen.appendKeys(pending, prefix, from)
	slices.Sort(pending)
	pending = slices.Compact(pending)
	// visitChanged passes the first pending record to fn, unless it is deleted. It reports whether
	// the scan continues.
	visitChanged := func() bool {
		key := pending[0]
		pending = pending[1:]
		value, _ := o.changed(key)
		return value == nil || fn(key, value)
	}
	if o.Base != nil {
		visitStored := func(key string, value func() []byte) bool {
			for len(pending) > 0 && pending[0] < key {
				if !visitChanged() {
					return false
				}
			}
			if len(pending) > 0 && pending[0] == key { // the changed record hides the stored one
				return visitChanged()
			}
			return fn(key, value())
		}
		if !o.Base.Scan(prefix, from, visitStored) {
			return
		}
	}
	for len(pending) > 0 {
		if !visitChanged() {
			return
		}
	}
}
