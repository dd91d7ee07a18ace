package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// cache keeps the newest log entries in memory for followers that are slightly behind. It limits
// the number of entries and their bytes. raft's own LogCache limits only the number, and one entry
// can have several megabytes.
type cache struct {
	store
	maxEntries int
	maxBytes   int

	mu      sync.RWMutex
	entries map[uint64]*raft.Log
	oldest  uint64 // index of the oldest cached entry; the cached entries have no gap
	bytes   int    // size of the data of the cached entries
}

func newCache(s store, maxEntries, maxBytes int) *cache {
	return &cache{store: s, maxEntries: maxEntries, maxBytes: maxBytes, entries: map[uint64]*raft.Log{}}
}

// GetLog implements raft.LogStore.
func (c *cache) GetLog(index uint64, l *raft.Log) error {
	c.mu.RLock()
	cached := c.entries[index]
	c.mu.RUnlock()
	if cached != nil {
		*l = *cached
		return nil
	}
	return c.store.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (c *cache) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (c *cache) StoreLogs(logs []*raft.Log) error {
	if err := c.store.StoreLogs(logs); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range logs {
		// The cache holds one run of consecutive entries. An entry that does not extend the run
		// begins a new run.
		extendsRun := c.entries[l.Index-1] != nil && c.entries[l.Index] == nil
		if !extendsRun {
			c.clear()
		}
		if len(c.entries) == 0 {
			c.oldest = l.Index
		}
		c.entries[l.Index] = l
		c.bytes += len(l.Data)
	}
	for len(c.entries) > c.maxEntries || c.bytes > c.maxBytes {
		c.dropOldest()
	}
	return nil
}

// DeleteRange implements raft.LogStore. Only the entries after last stay in memory.
func (c *cache) DeleteRange(first, last uint64) error {
	c.mu.Lock()
	for len(c.entries) > 0 && c.oldest <= last {
		c.dropOldest()
	}
	c.mu.Unlock()
	return c.store.DeleteRange(first, last)
}

func (c *cache) dropOldest() {
	c.bytes -= len(c.entries[c.oldest].Data)
	delete(c.entries, c.oldest)
	c.oldest++
}

func (c *cache) clear() {
	clear(c.entries)
	c.bytes = 0
}
