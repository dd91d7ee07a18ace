package agent

import (
	"context"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/chunk/transfer"
)

// session implements leaderstream.Endpoint.
type session struct {
	*Agent
	ctx context.Context // ends the downloads that instructions cause
}

// Connected implements leaderstream.Endpoint.
func (g session) Connected() *api.Hello {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.connected = true
	g.outbox.BeginHello()
	h := &api.Hello{Worker: g.cfg.ID, Incarnation: g.cfg.Incarnation, Node: g.cfg.Node, Slots: uint32(g.cfg.Slots), Has: g.cfg.Has, Echo: g.cfg.Echo}
	h.Offers = g.bookings.message()
	g.tracker.FillHello(h)
	h.Patience = int64(g.cfg.Patience)
	h.Paced = true // a leader of release 0.11 sends a new pace only with this flag
	h.ReadSlots = g.readSlots()
	h.Host = g.cfg.Host
	h.Lifetime, g.endMoved = g.lifetime(), false
	h.DrainTimeout = int64(g.cfg.DrainTimeout)
	return h
}

// Disconnected implements leaderstream.Endpoint.
func (g session) Disconnected() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.connected = false
	if g.awaySince.IsZero() {
		g.awaySince = time.Now()
	}
	g.outbox.Close()
	g.tracker.EndReads()
	g.signalDrain()
}

// Handle implements leaderstream.Endpoint. It carries out all instructions of a message before any
// further attempt starts. It returns false if the worker lacks data that the leader expects it to
// have, or if MoveEnd has changed the worker's lifetime. Then a new stream is necessary.
func (g session) Handle(m *api.ToWorker) (ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	ok = !g.endMoved
	now := time.Now()
	g.hear(m, now)
	for _, i := range m.Instructions {
		if w := i.GetWelcome(); w != nil {
			g.resume(w)
		} else if p := i.GetPace(); p != nil {
			g.setPace(p)
		} else if r := i.GetProducts(); r != nil {
			g.pageCalls.answer(r)
		} else if !g.tracker.Handle(i, now) {
			ok = false
		}
	}
	for _, ns := range g.tracker.TakeFetches() {
		g.loops.Go(func() { g.fetchLargeItems(g.ctx, ns) })
	}
	for _, ns := range g.tracker.TakeCopyFetches() {
		g.loops.Go(func() { g.fetchForReads(g.ctx, ns) })
	}
	g.Dispatch()
	return ok
}

// resume opens the outbox when the leader has confirmed the Hello of a new stream, and
// repeats everything that the previous leader may not have received. The caller must hold
// the lock.
func (g *Agent) resume(w *api.Welcome) {
	g.setPace(w)
	g.maxBundle = min(w.BundleBytes, transfer.CarriedBytes)
	g.awaySince = time.Time{}
	g.endAbsence()
	if w.Drained && !g.tracker.Draining {
		g.cfg.Log.Warn(`this worker is drained, so it gets no tasks; "farm worker drain --undo" with its name ends the drain`)
	}
	g.outbox.Open()
	if g.isolation != "" {
		g.SetIsolation(g.isolation)
	}
	if g.use != nil {
		g.outbox.Use(g.use)
	}
	if g.resized {
		g.sendSlots()
	}
	if g.tracker.Draining {
		g.sendDraining()
	}
	g.tracker.Resume()
	for _, c := range g.pageCalls.waiting {
		g.sendPageRequest(c.request)
	}
}

// setPace adopts the lease and the interval of heartbeats that the leader has set.
func (g *Agent) setPace(w *api.Welcome) {
	g.lease, g.ticker.slowness = time.Duration(w.Lease), leaderstream.Slowness(time.Duration(w.Beat))
}

// SetIsolation tells this leader and all later ones how well the processes of attempts are
// confined. The caller must hold the lock.
func (g *Agent) SetIsolation(level string) {
	g.isolation = level
	g.outbox.Add(func(m *api.FromWorker) { m.Isolation = level })
}

// Output sends output of a running attempt to those who watch its task, or drops it if too much is
// waiting. It does not need the lock.
func (g *Agent) Output(o *api.Output) { g.outbox.Output(o) }

// Progress is like Output, for the progress of an attempt.
func (g *Agent) Progress(p *api.Progress) { g.outbox.Progress(p) }
