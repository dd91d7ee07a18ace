package record

import (
	"slices"
	"strings"
)

// MapRecords implements Records with a map, for tests and the simulator. Each Scan visits all keys.
type MapRecords map[string][]byte

// Get implements Records.
func (r MapRecords) Get(key string) []byte { return r[key] }

// Put implements Records.
func (r MapRecords) Put(key string, value []byte) {
	if value == nil { // Get returns nil only for an absent key
		value = []byte{}
	}
	r[key] = value
}

// Delete implements Records.
func (r MapRecords) Delete(key string) { delete(r, key) }

// Scan implements Records.
func (r MapRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	var keys []string
	for key := range r { // sorted below
		if key >= from && strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		if !fn(key, r[key]) {
			return
		}
	}
}
