package objects

import "sync"

// Lazy earns a warning, because farm keeps its Once and leaves out its cache.
type Lazy struct{ Index index }

type index struct {
	once  sync.Once
	cache []int `farm:"-"`
}

// First panics in each process but the first, because the Once is done and the cache is empty.
func (l *Lazy) First() int {
	l.Index.once.Do(func() { l.Index.cache = []int{1} })
	return l.Index.cache[0]
}

// Crash ends the process.
func (l *Lazy) Crash() { panic("on purpose") }
