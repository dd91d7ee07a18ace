package failpoint

import (
	"sync"
	"sync/atomic"
)

// place is a failpoint of one of the nodes in a process.
type place struct{ name, node string }

var (
	holdCount atomic.Int32 // number of entries in holds
	holds     sync.Map     // has a channel for each place that is held; its release closes the channel
)

// At is Here for a failpoint at which a test can also hold one node of its own process.
func At(name, node string) {
	Here(name)
	if holdCount.Load() == 0 {
		return
	}
	if released, held := holds.Load(place{name, node}); held {
		<-released.(chan struct{})
	}
}

// Hold blocks the goroutines that reach At with this name and node, until release is called.
// Further calls of release do nothing. Only tests call Hold. It applies to the whole process, so
// they must not be parallel.
func Hold(name, node string) (release func()) {
	released := make(chan struct{})
	if _, held := holds.LoadOrStore(place{name, node}, released); held {
		panic("failpoint: " + name + " of " + node + " is held already")
	}
	holdCount.Add(1)
	return sync.OnceFunc(func() {
		holds.Delete(place{name, node})
		holdCount.Add(-1)
		close(released)
	})
}
