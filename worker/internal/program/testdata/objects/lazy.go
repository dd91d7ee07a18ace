package objects

import (
	"errors"
	"sync"
)

// Lazy earns a warning, because farm keeps its Once and leaves out its cache.
type Lazy struct{ Index index }

type index struct {
	once  sync.Once
	cache []int `farm:"-"`
}

// Fail always fails.
func (l *Lazy) Fail() error {
	l.Index.once.Do(func() { l.Index.cache = []int{1} })
	return errors.New("failed on purpose")
}
