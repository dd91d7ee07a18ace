package slowlinktest

import (
	"sync/atomic"
	"testing"
)

// Cable is a proxy that a test can cut. While it is cut, it passes on neither bytes nor the end of
// a connection, like a network that drops all packets.
type Cable struct {
	Addr string // loopback address that leads to the target

	// mended is nil while the cable is whole. It is a channel, because waiting for a mutex would
	// stop the clock of testing/synctest.
	mended atomic.Pointer[chan struct{}]
}

// NewCable returns a cable to target that exists until the test ends.
func NewCable(t testing.TB, target string) *Cable {
	t.Helper()
	c := &Cable{}
	c.Addr = proxy(t, target, func(int) {
		if mended := c.mended.Load(); mended != nil {
			<-*mended
		}
	})
	t.Cleanup(c.Mend)
	return c
}

// Cut interrupts the cable.
func (c *Cable) Cut() {
	mended := make(chan struct{})
	c.mended.CompareAndSwap(nil, &mended)
}

// Mend ends the interruption, if there is one.
func (c *Cable) Mend() {
	if mended := c.mended.Swap(nil); mended != nil {
		close(*mended)
	}
}
