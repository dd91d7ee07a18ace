package fsm

import (
	"context"
	"sync"
)

// progress is a number that only grows. Goroutines can wait until it reaches a value. It is safe
// for concurrent use.
type progress struct {
	mu      sync.Mutex
	value   uint64
	err     error // if set, the number will not grow any more
	waiting []waiter
}

type waiter struct {
	until uint64
	done  chan struct{}
}

// reach raises the number to n, unless it is higher already.
func (p *progress) reach(n uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.value = max(p.value, n)
	p.wake()
}

// fail ends all current and future waits with err, except waits for a value that has been reached.
func (p *progress) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = err
	}
	p.wake()
}

// wake releases the waiters whose value is reached, or all of them after an error. The caller must
// hold mu.
func (p *progress) wake() {
	rest := p.waiting[:0]
	for _, w := range p.waiting {
		if w.until <= p.value || p.err != nil {
			close(w.done)
		} else {
			rest = append(rest, w)
		}
	}
	clear(p.waiting[len(rest):])
	p.waiting = rest
}

// wait returns nil when the number has reached n. Otherwise it returns the error of ctx or the
// error passed to fail.
func (p *progress) wait(ctx context.Context, n uint64) error {
	w, err := p.addWaiter(n)
	if w.done == nil { // the wait is over already
		return err
	}
	select {
	case <-w.done:
	case <-ctx.Done():
		p.removeWaiter(w)
		return ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.value >= n {
		return nil
	}
	return p.err
}

// addWaiter registers a wait for n. If the wait is over already, it returns the zero waiter and the
// result.
func (p *progress) addWaiter(n uint64) (waiter, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.value >= n:
		return waiter{}, nil
	case p.err != nil:
		return waiter{}, p.err
	}
	w := waiter{until: n, done: make(chan struct{})}
	p.waiting = append(p.waiting, w)
	return w, nil
}

func (p *progress) removeWaiter(w waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, other := range p.waiting {
		if other.done == w.done {
			last := len(p.waiting) - 1
			p.waiting[i], p.waiting[last] = p.waiting[last], waiter{}
			p.waiting = p.waiting[:last]
			return
		}
	}
}
