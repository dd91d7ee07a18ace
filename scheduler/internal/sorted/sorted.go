// Package sorted is a map that keeps its keys in order. Its entries are in blocks of limited size,
// so a change moves only the entries of one block, and rarely the list of the blocks.
package sorted

import (
	"cmp"
	"slices"
	"sort"
)

// maxBlock is the greatest number of entries in a block.
const maxBlock = 512

// Map is an ordered map. The zero value is empty. Several goroutines can read it at the same time.
// It has functions instead of methods, because Go compiles the methods of a generic type again in
// each package that can reach it.
type Map[K cmp.Ordered, V any] struct {
	// blocks has the entries in the order of their keys. A block can be empty only if it is the only
	// one. Two neighbours have more than maxBlock/2 entries together, so the memory stays
	// proportional to the number of entries.
	blocks [][]entry[K, V]
}

type entry[K cmp.Ordered, V any] struct {
	value V // before the key, because Go pads a struct whose last field is empty, as in a set
	key   K
}

// find returns the block of a key and its position there, or the place for a new entry with that
// key.
func find[K cmp.Ordered, V any](m *Map[K, V], key K) (block, position int, found bool) {
	if len(m.blocks) == 0 {
		return 0, 0, false
	}
	// This is the last block whose first key is not greater than key, or else the first block.
	block = sort.Search(len(m.blocks)-1, func(i int) bool { return key < m.blocks[i+1][0].key })
	entries := m.blocks[block]
	position = sort.Search(len(entries), func(i int) bool { return key <= entries[i].key })
	return block, position, position < len(entries) && entries[position].key == key
}

// Get returns the value of a key, or the zero value.
func Get[K cmp.Ordered, V any](m *Map[K, V], key K) (value V) {
	if block, position, found := find(m, key); found {
		return m.blocks[block][position].value
	}
	return value
}

// Put sets the value of a key.
func Put[K cmp.Ordered, V any](m *Map[K, V], key K, value V) {
	block, position, found := find(m, key)
	if found {
		m.blocks[block][position].value = value
		return
	}
	if len(m.blocks) == 0 {
		m.blocks = append(m.blocks, nil)
	}
	entries := slices.Insert(m.blocks[block], position, entry[K, V]{value: value, key: key})
	if len(entries) <= maxBlock {
		m.blocks[block] = entries
		return
	}
	// Split the block. The first half is copied too: if keys arrive in order, it never grows again,
	// and would waste the capacity of the whole block.
	half := len(entries) / 2
	m.blocks = slices.Replace(m.blocks, block, block+1, slices.Clone(entries[:half]), slices.Clone(entries[half:]))
}

// Delete removes a key, if the map has it.
func Delete[K cmp.Ordered, V any](m *Map[K, V], key K) {
	block, position, found := find(m, key)
	if !found {
		return
	}
	m.blocks[block] = slices.Delete(m.blocks[block], position, position+1)
	joinIfSmall(m, block)
	joinIfSmall(m, block-1)
}

// joinIfSmall joins a block with the next one if one of them is empty, or if they have few entries
// together.
func joinIfSmall[K cmp.Ordered, V any](m *Map[K, V], block int) {
	if block < 0 || block+1 >= len(m.blocks) {
		return
	}
	first, second := m.blocks[block], m.blocks[block+1]
	hasEmpty := len(first) == 0 || len(second) == 0
	if hasEmpty || len(first)+len(second) <= maxBlock/2 {
		m.blocks = slices.Replace(m.blocks, block, block+2, slices.Concat(first, second))
	}
}

// Max returns the greatest key, or the zero value if the map is empty.
func Max[K cmp.Ordered, V any](m *Map[K, V]) (key K) {
	if len(m.blocks) == 0 {
		return key
	}
	last := m.blocks[len(m.blocks)-1]
	if len(last) == 0 {
		return key
	}
	return last[len(last)-1].key
}

// Keys returns up to limit keys in ascending order. The first one is from, or the next one after
// it.
func Keys[K cmp.Ordered, V any](m *Map[K, V], from K, limit int) (keys []K) {
	block, position, _ := find(m, from)
	for _, entries := range m.blocks[block:] {
		for _, e := range entries[position:] {
			if len(keys) >= limit {
				return keys
			}
			keys = append(keys, e.key)
		}
		position = 0
	}
	return keys
}
