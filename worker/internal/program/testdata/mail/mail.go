// Package mail has an object that sends and receives messages.
package mail

import (
	"sync/atomic"
)

type Office struct{}

// Spin returns only if the runtime preempts a tight loop.
func (*Office) Spin() {
	var done atomic.Bool
	go done.Store(true)
	for !done.Load() {
	}
}
