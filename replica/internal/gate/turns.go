package gate

import (
	"slices"
	"sync"
)

// turns limits the handshakes that compute at the same time. The hosts of the waiting handshakes
// take turns. The oldest connection of a host is first, so a handshake that has begun ends before
// further ones begin.
type turns struct {
	mu      sync.Mutex
	free    int
	waiting crowd
	order   []string // the hosts of waiting, the next one first
}

func newTurns(n int) *turns { return &turns{free: n, waiting: newCrowd(0)} } // waiting needs no limit

// await waits for the turn of s, or until s is closed. In both cases, end must follow.
func (t *turns) await(s *socket) error {
	s.turn = make(chan struct{})
	t.mu.Lock()
	if len(t.waiting.hosts[s.host]) == 0 {
		t.order = append(t.order, s.host)
	}
	t.waiting.add(s)
	t.grant()
	t.mu.Unlock()
	select {
	case <-s.turn:
	case <-s.ctx.Done():
	}
	return s.ctx.Err()
}

// end ends the turn of s or its wait. It does nothing if s has neither.
func (t *turns) end(s *socket) {
	if s.turn == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.waiting.remove(s): // s has had the turn, which is now free
		t.free++
		t.grant()
	case len(t.waiting.hosts[s.host]) == 0: // s was the last waiting connection of its host
		t.order = slices.DeleteFunc(t.order, func(host string) bool { return host == s.host })
	}
	s.turn = nil
}

// grant begins the next turn, if one is free. The caller must hold mu.
func (t *turns) grant() {
	if t.free == 0 || len(t.order) == 0 {
		return
	}
	s := t.waiting.hosts[t.order[0]][0]
	t.waiting.remove(s)
	t.order = t.order[1:]
	if len(t.waiting.hosts[s.host]) > 0 {
		t.order = append(t.order, s.host)
	}
	t.free--
	close(s.turn)
}

// queued reports whether a handshake waits for its turn.
func (t *turns) queued() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting.size > 0
}
