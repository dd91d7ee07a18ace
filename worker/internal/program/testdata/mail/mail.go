// Package mail has an object that sends and receives messages.
package mail

import (
	"fmt"
	"strings"
	"sync/atomic"

	"farm"
)

type Office struct{}

// Spin returns only if the runtime preempts a tight loop.
func (*Office) Spin() {
	var done atomic.Bool
	go done.Store(true)
	for !done.Load() {
	}
}

// Mailing is the argument of Send.
type Mailing struct {
	To, Call string
	Count    int
	Padding  int // further bytes in To
	Delayed  int // number of the message that has an option, from 1
	Prints   bool
}

// Send sends messages with the most arguments that a post can have, and returns their IDs.
func (*Office) Send(m Mailing) (ids []string) {
	for i := range m.Count {
		to := farm.To(m.To + strings.Repeat("x", m.Padding))
		if i+1 == m.Delayed {
			to = to.After(1)
		}
		ids = append(ids, to.Send(m.Call, make([]any, 16)...))
	}
	if m.Prints {
		fmt.Print("sent")
	}
	return ids
}
