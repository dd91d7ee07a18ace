package dispatch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/base/net/slowlink"
	"farm/replica/internal/background"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/store"
	"farm/scheduler/record"
)

// When a worker falls silent, the leader waits for its long attempts, because the worker may only
// be frozen or cut off. That wait is useless if the worker's process has ended. This file proposes
// the verdicts of the session table, and gives it two signs of an ended process: a connection that
// the worker's machine has closed, and a node that refuses connections.

// reviewWorkers proposes the commands that are due: that workers are silent, lost or back, and the
// progress of fast-path runs. If a proposal fails, a later call repeats it.
func (d *Dispatcher) reviewWorkers(clock *leaseClock) {
	commands := d.checkLeases(clock)
	for _, command := range commands {
		switch cmd := command.(type) {
		case *record.WorkerLost:
			d.log.Warn("worker lost", "worker", cmd.Worker, "incarnation", cmd.Incarnation, "cause", cmd.Cause)
		case *record.WorkerSilent:
			d.log.Info("waiting for a silent worker", "worker", cmd.Worker, "incarnation", cmd.Incarnation, "attempts", len(cmd.Awaited))
		}
	}
	d.proposeForSessionTable(commands)
}

// reportHangUp tells a session if its stream has ended because the worker's machine closed the
// connection. It ignores a connection through a tunnel or proxy, which can close while the worker
// lives.
func (d *Dispatcher) reportHangUp(stream context.Context, sess *session, hello *api.Hello) {
	relayed := slowlink.Relayed(slowlink.EndsOf(stream), slowlink.Ends{Local: hello.LocalAddress, Remote: hello.RemoteAddress})
	if slowlink.NewProbe(stream).HungUp() && !relayed {
		d.mu.Lock()
		defer d.mu.Unlock()
		sess.HungUp(time.Now())
	}
}

const (
	probeEvery   = 500 * time.Millisecond // shortest time between two connections to a silent node
	probeTimeout = 2 * time.Second
)

// nodeProbe finds out whether the process of a silent node has ended. Its machine then refuses
// connections, whereas a frozen process accepts them, and a broken network does not answer.
type nodeProbe struct {
	store *store.Store
	life  *background.Group

	mu      sync.Mutex
	refused map[string]bool // result of the recent probe of each address; false while the probe runs
}

func newNodeProbe(st *store.Store, life *background.Group) *nodeProbe {
	return &nodeProbe{store: st, life: life, refused: map[string]bool{}}
}

// hasEnded reports whether a node was removed or has just refused a connection. It does not wait:
// if it does not know, it starts a probe for the next calls.
func (p *nodeProbe) hasEnded(node string) bool {
	servers := p.store.Log.Servers()
	i := slices.IndexFunc(servers, func(s logtypes.Server) bool { return s.ID == node })
	if i < 0 {
		return len(servers) > 0 // the node was removed, unless this node knows no members at all
	}
	_, address, _ := logtypes.SplitAddress(servers[i].Address)
	p.mu.Lock()
	defer p.mu.Unlock()
	refused, known := p.refused[address]
	if !known {
		p.refused[address] = false
		p.life.Go(func() { p.probe(address) })
	}
	return refused
}

// probe connects to an address, and keeps the result for probeEvery.
func (p *nodeProbe) probe(address string) {
	ctx, cancel := context.WithTimeout(p.life.Ctx, probeTimeout)
	defer cancel()
	conn, err := hosts.Dial(ctx, address)
	if err == nil {
		conn.Close()
	}
	p.mu.Lock()
	p.refused[address] = errors.Is(err, syscall.ECONNREFUSED)
	p.mu.Unlock()
	background.Sleep(p.life.Ctx, probeEvery)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.refused, address)
}
