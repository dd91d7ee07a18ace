package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"farm/internal/work/mapjob"
)

const (
	// productCacheBytes limits the kept products. It holds the largest results of two jobs, for a
	// join.
	productCacheBytes = 512 << 20
	// productUseBytes limits the large results that attempts read at the same time. A larger one is
	// read alone.
	productUseBytes = 256 << 20
	// productLifetime is the time for which an unused entry stays.
	productLifetime = 30 * time.Second
)

// productCache keeps the products of earlier jobs that many attempts need: the pages in which the
// leader sends them, and the results that are stored in chunks. It is safe for concurrent use.
type productCache struct {
	inUse        *semaphore.Weighted // bytes of large results in use, up to productUseBytes
	pageRequests *semaphore.Weighted // unanswered requests for pages, up to mapjob.MaxPageRequests

	mu      sync.Mutex
	entries map[any]*productEntry // by a pageKey or a largeResultKey
	bytes   int64
}

type productEntry struct {
	turn  chan struct{} // contains a token while an attempt reads or loads the value
	value any           // nil until a load has succeeded

	// The cache's lock guards these fields.
	bytes   int64
	lastUse time.Time
}

func newProductCache() *productCache {
	return &productCache{inUse: semaphore.NewWeighted(productUseBytes), pageRequests: semaphore.NewWeighted(mapjob.MaxPageRequests), entries: map[any]*productEntry{}}
}

// cached returns the value with a key. If the cache lacks it, one of the concurrent callers loads
// it. load also returns the size of the value.
func cached[V any](ctx context.Context, c *productCache, key any, load func() (V, int64, error)) (value V, err error) {
	entry := c.findOrAdd(key)
	select {
	case entry.turn <- struct{}{}:
		defer func() { <-entry.turn }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if entry.value != nil {
		return entry.value.(V), nil
	}
	value, bytes, err := load()
	if err == nil {
		entry.value = value
		c.insert(key, entry, bytes)
	}
	return value, err
}

func (c *productCache) findOrAdd(key any) *productEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[key]
	if entry == nil {
		entry = &productEntry{turn: make(chan struct{}, 1)}
		c.entries[key] = entry
	}
	entry.lastUse = time.Now()
	return entry
}

// insert records the size of a loaded entry, and removes the least recently used ones that no
// longer fit.
func (c *productCache) insert(key any, entry *productEntry, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(key) // during a slow load, the key can have lost its entry or got another one
	entry.bytes, entry.lastUse = bytes, time.Now()
	c.entries[key] = entry
	c.bytes += bytes
	if c.bytes <= productCacheBytes {
		return
	}
	byUse := slices.SortedFunc(maps.Keys(c.entries), func(a, b any) int { return c.entries[a].lastUse.Compare(c.entries[b].lastUse) })
	for i := 0; c.bytes > productCacheBytes; i++ {
		c.remove(byUse[i])
	}
}

func (c *productCache) remove(key any) {
	if entry := c.entries[key]; entry != nil {
		c.bytes -= entry.bytes
		delete(c.entries, key)
	}
}

// dropUnusedSince removes the entries that no attempt has asked for since a time.
func (c *productCache) dropUnusedSince(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, entry := range c.entries {
		if entry.lastUse.Before(since) {
			c.remove(key)
		}
	}
}
