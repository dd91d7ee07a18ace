package route

import (
	"time"

	"farm/internal/api"
)

// The read of an object uses a slot of a worker, so it must end when its caller leaves. A command
// that exits closes its stream, but a service and the HTTP server keep one stream for all their
// calls. So a client lists its abandoned reads in api.Calls, and a follower does the same
// for the reads that it has forwarded.

// abandonedEvery is the time between two searches of a follower for abandoned reads.
const abandonedEvery = 50 * time.Millisecond

// IsAbandoned reports whether nobody waits for the answer to the read of an object. The read
// still needs an answer.
func (c *Call) IsAbandoned() bool {
	s := c.Stream
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	isMarked := s.objectReads[c.Seq]
	return s.closed || isMarked
}

// trackObjectRead records the read of an object until its reply.
func (s *Stream) trackObjectRead(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objectReads == nil {
		s.objectReads = map[uint64]bool{}
	}
	s.objectReads[seq] = false // not abandoned
}

// markAbandoned marks the unanswered reads of objects with the given sequence numbers, and ignores
// all other numbers.
func (s *Stream) markAbandoned(numbers []uint64) {
	if len(numbers) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seq := range numbers {
		if _, isOpen := s.objectReads[seq]; isOpen {
			s.objectReads[seq] = true
		}
	}
}

// hasReads reports whether reportAbandoned can have anything to do. l can be nil.
func (l *leaderLink) hasReads() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.objectReads) > 0
}

// reportAbandoned tells the leader once about each read whose caller has left. l can be nil.
func (l *leaderLink) reportAbandoned() {
	if l == nil {
		return
	}
	var numbers []uint64
	l.mu.Lock()
	for seq, c := range l.objectReads {
		if c.IsAbandoned() {
			numbers = append(numbers, seq)
			delete(l.objectReads, seq)
		}
	}
	l.mu.Unlock()
	if len(numbers) == 0 {
		return
	}
	if err := l.stream.Send(&api.Calls{Abandoned: numbers}); err != nil {
		l.cancel()
	}
}
