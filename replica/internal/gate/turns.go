package gate

import (
	"slices"
	"sync"
)

// handshakeTurns limits the number of TLS handshakes that compute at the same time. A handshake
// must have a turn to compute, and gives it up while it waits for data (see socket.Read).
//
// Free turns go to the waiting hosts in rotation. Within a host, the oldest connection is first, so
// a handshake that has begun ends before further handshakes begin.
type handshakeTurns struct {
	mu        sync.Mutex
	free      int // turns that nobody has
	waiting   socketGroup
	hostOrder []string // the hosts with waiting connections, the next host first
}

func newHandshakeTurns(n int) *handshakeTurns {
	const unusedLimit = 0 // only connections that await admission wait here, and the gate limits them
	return &handshakeTurns{free: n, waiting: newSocketGroup(unusedLimit)}
}

// acquire waits for the turn of s, or until s is closed. In both cases, release must follow.
func (t *handshakeTurns) acquire(s *socket) error {
	s.turn = make(chan struct{})
	t.mu.Lock()
	if len(t.waiting.hosts[s.host]) == 0 {
		t.hostOrder = append(t.hostOrder, s.host)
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

// release ends the turn of s or its wait. It does nothing if s has neither.
func (t *handshakeTurns) release(s *socket) {
	if s.turn == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	wasWaiting := t.waiting.remove(s)
	switch {
	case !wasWaiting: // s has had the turn, which is now free
		t.free++
		t.grant()
	case len(t.waiting.hosts[s.host]) == 0: // s was the last waiting connection of its host
		t.hostOrder = slices.DeleteFunc(t.hostOrder, func(host string) bool { return host == s.host })
	}
	s.turn = nil
}

// grant begins the next turn, if one is free. The caller must hold mu.
func (t *handshakeTurns) grant() {
	if t.free == 0 || len(t.hostOrder) == 0 {
		return
	}
	host := t.hostOrder[0]
	oldest := t.waiting.hosts[host][0]
	t.waiting.remove(oldest)
	t.hostOrder = t.hostOrder[1:]
	if len(t.waiting.hosts[host]) > 0 {
		t.hostOrder = append(t.hostOrder, host)
	}
	t.free--
	close(oldest.turn)
}

// hasWaiting reports whether a handshake waits for its turn.
func (t *handshakeTurns) hasWaiting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting.size > 0
}
