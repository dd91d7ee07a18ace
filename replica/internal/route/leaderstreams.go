package route

import (
	"context"
	"sync"
)

// leaderStreams holds the open streams from this node to the leader, and ends them when another
// node leads. An old leader that is suspended or has lost power does not end its streams, and
// the connection would detect that only after 15 seconds.
type leaderStreams struct {
	mu   sync.Mutex
	open map[*leaderStream]struct{}
}

type leaderStream struct {
	addr   string
	cancel context.CancelFunc
}

// add returns the context for a stream to the leader at addr. The context ends when cancel is
// called or when another node leads.
func (l *leaderStreams) add(ctx context.Context, addr string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	s := &leaderStream{addr, cancel}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[*leaderStream]struct{}{}
	}
	l.open[s] = struct{}{}
	context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.open, s)
	})
	return ctx, cancel
}

// keepOnly ends all streams except those to addr.
func (l *leaderStreams) keepOnly(addr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for s := range l.open {
		if s.addr != addr {
			s.cancel()
		}
	}
}

// endStreamsToOldLeaders ends the streams to former leaders as soon as this node knows the new
// leader.
func (r *Router) endStreamsToOldLeaders(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.store.Log.LeaderChanged():
		}
		if addr := r.store.LeaderAPI(); addr != "" {
			r.leaderStreams.keepOnly(addr)
		}
	}
}
