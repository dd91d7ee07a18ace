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

// reviewWorkers proposes that workers are silent, lost or back, and the progress of the fast path.
// If a proposal fails, the next call repeats it.
func (d *Dispatcher) reviewWorkers(c *leaseClock) {
	commands := d.checkLeases(c)
	for _, command := range commands {
		switch c := command.(type) {
		case *record.WorkerLost:
			d.log.Warn("worker lost", "worker", c.Worker, "incarnation", c.Incarnation, "cause", c.Cause)
		case *record.WorkerSilent:
			d.log.Info("waiting for a silent worker", "worker", c.Worker, "incarnation", c.Incarnation, "attempts", len(c.Awaited))
		}
	}
	d.proposeForSessionTable(commands)
}

// reportHangUp tells a session if its stream has ended because the worker's machine closed the
// connection. A tunnel or proxy also closes the connection of a worker that lives.
func (d *Dispatcher) reportHangUp(stream context.Context, x *session, h *api.Hello) {
	relayed := slowlink.Relayed(slowlink.EndsOf(stream), slowlink.Ends{Local: h.LocalAddress, Remote: h.RemoteAddress})
	if slowlink.NewProbe(stream).HungUp() && !relayed {
		d.mu.Lock()
		defer d.mu.Unlock()
		x.HungUp(time.Now())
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

// ended reports whether a node was removed or has just refused a connection. It does not wait: if
// it does not know, it starts a probe for the next calls.
func (p *nodeProbe) ended(node string) bool {
	servers := p.store.Log.Servers()
	i := slices.IndexFunc(servers, func(s logtypes.Server) bool { return s.ID == node })
	if i < 0 {
		return len(servers) > 0 // it was removed, unless this node knows no members at all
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
