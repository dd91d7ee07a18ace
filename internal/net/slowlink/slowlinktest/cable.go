package slowlinktest

import (
	"sync"
	"testing"
)

// Cable is a proxy that a test can cut. While it is cut, it passes on neither bytes nor the end of a
// connection, like a network that drops all packets.
type Cable struct {
	Addr string // loopback address that leads to the target

	whole sync.RWMutex // locked while the cable is cut
	cut   bool
}

// NewCable returns a cable to target that exists until the test ends.
func NewCable(t testing.TB, target string) *Cable {
	t.Helper()
	c := &Cable{}
	c.Addr = proxy(t, target, func(int) {
		c.whole.RLock()
		defer c.whole.RUnlock()
	})
	t.Cleanup(c.Mend)
	return c
}

// Cut interrupts the cable. Only the goroutine of the test may call it, and Mend.
func (c *Cable) Cut() {
	c.whole.Lock()
	c.cut = true
}

// Mend ends the interruption, if there is one.
func (c *Cable) Mend() {
	if c.cut {
		c.cut = false
		c.whole.Unlock()
	}
}
