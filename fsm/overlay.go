package fsm

import (
	"slices"
	"strings"
)

// overlay implements scheduler.Records. It combines the records in the store with changed records
// that are only in memory. Several goroutines can read it at the same time, but not during a
// write.
type overlay struct {
	store   *store      // nil in memory
	current *generation // changed since the last freeze
	frozen  *generation // being written to the store; nil if nothing is
	past    *past       // earlier values for pinned log indexes; nil without any
	files   *chunkFiles // nil until the overlay belongs to a machine
}

// generation is a set of changed records.
type generation struct {
	records  []record            // in the order of their first change
	indexes  map[string]int32    // key → index in records
	lastKeys [1 << 8]string      // first byte of a key → greatest key that begins with it
	groups   map[string][]string // group → its keys, to make the scan of one group fast
	bytes    int                 // size of all keys and values ever put, an upper bound for the size of records
	chunks   int                 // number of changes of chunks
	// heads has the first byte of each value from PutJoined. Its record has only the rest.
	heads map[string][]byte
}

// record is a changed record. A nil value means that the record was deleted.
type record struct {
	key   string
	value []byte
}

// maxPreallocated is the greatest number of records for which newGeneration allocates memory in
// advance.
const maxPreallocated = 1 << 15

// newGeneration returns an empty generation with capacity for as many records as like contains.
// like can be nil.
func newGeneration(like *generation) *generation {
	capacity := 0
	if like != nil {
		capacity = min(len(like.records), maxPreallocated)
	}
	return &generation{indexes: make(map[string]int32, capacity), records: make([]record, 0, capacity), groups: map[string][]string{}, heads: map[string][]byte{}}
}

// sorted returns the records in ascending order of their keys. The first byte of a key is the kind
// of the record. Records of one kind are usually almost in order, so it is cheap to sort each kind
// separately.
func (g *generation) sorted() []record {
	var ends [1 << 8]int
	for i := range g.records {
		ends[g.records[i].key[0]]++
	}
	for i := 1; i < len(ends); i++ {
		ends[i] += ends[i-1]
	}
	out := make([]record, len(g.records))
	at := [1 << 8]int{}
	copy(at[1:], ends[:])
	for _, r := range g.records {
		out[at[r.key[0]]] = r
		at[r.key[0]]++
	}
	from := 0
	for _, end := range ends {
		slices.SortFunc(out[from:end], func(a, b record) int { return strings.Compare(a.key, b.key) })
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

func (g *generation) put(key string, value []byte) {
	g.bytes += len(key) + len(value)
	if strings.HasPrefix(key, chunkPrefix) || strings.HasPrefix(key, chunkFilePrefix) {
		g.chunks++
	}
	if greatest := &g.lastKeys[key[0]]; key > *greatest { // true for most new records
		*greatest = key
	} else if i, known := g.indexes[key]; known {
		g.records[i].value = value
		delete(g.heads, key)
		return
	}
	g.indexes[key] = int32(len(g.records))
	g.records = append(g.records, record{key, value})
	if group := groupOf(key); group != "" {
		g.groups[group] = append(g.groups[group], key)
	}
}

// get returns the value that the generation has for the key, and whether the generation contains
// the key. The value of a deleted record is nil.
func (g *generation) get(key string) (value []byte, known bool) {
	if g == nil || key > g.lastKeys[key[0]] {
		return nil, false // the usual case: new IDs are greater than all existing ones
	}
	i, known := g.indexes[key]
	if !known {
		return nil, false
	}
	if head := g.heads[key]; head != nil {
		return slices.Concat(head, g.records[i].value), true
	}
	return g.records[i].value, true
}

// keys appends the keys that begin with prefix and are not less than from, in no particular order.
func (g *generation) keys(keys []string, prefix, from string) []string {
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
	for i := range g.records {
		if k := g.records[i].key; k >= from && strings.HasPrefix(k, prefix) {
			keys = append(keys, k)
		}
	}
	return keys
}

// changed returns the value that the generations have for the key, and whether one of them
// contains the key.
func (o *overlay) changed(key string) (value []byte, known bool) {
	value, known = o.current.get(key)
	if !known {
		value, known = o.frozen.get(key)
	}
	return value, known
}

// Get implements scheduler.Records.
func (o *overlay) Get(key string) []byte {
	if v, known := o.changed(key); known || o.store == nil {
		return v
	}
	return o.store.get(key)
}

// Put implements scheduler.Records.
func (o *overlay) Put(key string, value []byte) {
	if value == nil {
		value = []byte{}
	}
	o.remember(key)
	o.noteChunkFile(key)
	o.current.put(key, value)
}

// PutJoined is Put for a value in two pieces. The scheduler uses it for chunks, whose bytes then stay in their log
// entry until the flush.
func (o *overlay) PutJoined(key string, first byte, rest []byte) {
	o.Put(key, rest)
	o.current.heads[key] = []byte{first}
}

// Delete implements scheduler.Records.
func (o *overlay) Delete(key string) {
	o.remember(key)
	o.noteChunkFile(key)
	o.current.put(key, nil)
}

// Scan implements scheduler.Records. fn must not change records.
func (o *overlay) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	keys := o.frozen.keys(o.current.keys(nil, prefix, from), prefix, from)
	slices.Sort(keys)
	keys = slices.Compact(keys)
	// visitChanged calls fn for the keys of the generations that are less than limit, or for all
	// of them. It reports whether fn always returned true.
	visitChanged := func(limit string, all bool) bool {
		for len(keys) > 0 && (all || keys[0] < limit) {
			k := keys[0]
			keys = keys[1:]
			if v, _ := o.changed(k); v != nil && !fn(k, v) {
				return false
			}
		}
		return true
	}
	done := o.store == nil || o.store.scan(prefix, from, func(key string, value func() []byte) bool {
		if !visitChanged(key, false) {
			return false
		}
		if len(keys) > 0 && keys[0] == key {
			return visitChanged(key+"\x00", false)
		}
		return fn(key, value())
	})
	if done {
		visitChanged("", true)
	}
}
