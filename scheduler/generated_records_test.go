package scheduler_test

import (
	"maps"
	"slices"
	"strings"
)

// records implements Records. Its keys are sorted, because a history scans them very often.
type records struct {
	values map[string][]byte
	keys   []string
}

func newRecords() *records { return &records{values: map[string][]byte{}} }

func (r *records) clone() *records { return &records{maps.Clone(r.values), slices.Clone(r.keys)} }

func (r *records) Get(key string) []byte { return r.values[key] }

func (r *records) Put(key string, value []byte) {
	if r.values[key] == nil {
		i, _ := slices.BinarySearch(r.keys, key)
		r.keys = slices.Insert(r.keys, i, key)
	}
	if value == nil {
		value = []byte{}
	}
	r.values[key] = value
}

func (r *records) Delete(key string) {
	if i, found := slices.BinarySearch(r.keys, key); found {
		r.keys = slices.Delete(r.keys, i, i+1)
		delete(r.values, key)
	}
}

func (r *records) Scan(prefix, from string, fn func(string, []byte) bool) {
	first, _ := slices.BinarySearch(r.keys, max(prefix, from))
	end := first
	for end < len(r.keys) && strings.HasPrefix(r.keys[end], prefix) {
		end++
	}
	for _, key := range slices.Clone(r.keys[first:end]) { // fn can add records
		if !fn(key, r.values[key]) {
			return
		}
	}
}
