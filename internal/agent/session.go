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
func (s session) Connected() *api.Hello {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connected = true
	s.outbox.BeginHello()
	hello := &api.Hello{Worker: s.cfg.ID, Incarnation: s.cfg.Incarnation, Node: s.cfg.Node, Slots: uint32(s.cfg.Slots), Has: s.cfg.Has, Echo: s.cfg.Echo}
	hello.Offers = s.bookings.offerMessage()
	s.tracker.FillHello(hello)
	hello.Patience = int64(s.cfg.Patience)
	hello.ReadSlots = s.readSlots()
	hello.Host = s.cfg.Host
	hello.Lifetime = s.lifetime()
	s.lifetimeChanged = false
	hello.DrainTimeout = int64(s.cfg.DrainTimeout)
	return hello
}

// Disconnected implements leaderstream.Endpoint.
func (s session) Disconnected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connected = false
	if s.awaySince.IsZero() {
		s.awaySince = time.Now()
	}
	s.outbox.Close()
	s.tracker.EndReads()
	s.signalDrain()
}

// Handle implements leaderstream.Endpoint. It carries out all instructions of a message before any
// further attempt starts. It returns false if the worker lacks data that the leader expects it to
// have, or if MoveEnd has changed the worker's lifetime. Then a new stream is necessary.
func (s session) Handle(m *api.ToWorker) (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ok = !s.lifetimeChanged
	now := time.Now()
	s.recordMessage(m, now)
	for _, instruction := range m.Instructions {
		if welcome := instruction.GetWelcome(); welcome != nil {
			s.resume(welcome)
		} else if pace := instruction.GetPace(); pace != nil {
			s.setPace(pace)
		} else if reply := instruction.GetProducts(); reply != nil {
			s.pageCalls.answer(reply)
		} else if !s.tracker.Handle(instruction, now) {
			ok = false
		}
	}
	for _, ns := range s.tracker.TakeFetches() {
		s.goroutines.Go(func() { s.fetchLargeItems(s.ctx, ns) })
	}
	for _, ns := range s.tracker.TakeCopyFetches() {
		s.goroutines.Go(func() { s.fetchForReads(s.ctx, ns) })
	}
	s.Dispatch()
	return ok
}

// resume opens the outbox when the leader has confirmed the Hello of a new stream, and
// repeats everything that the previous leader may not have received. The caller must hold
// the lock.
func (a *Agent) resume(welcome *api.Welcome) {
	a.setPace(welcome)
	a.maxBundleBytes = min(welcome.BundleBytes, transfer.CarriedBytes)
	a.awaySince = time.Time{}
	a.endAbsence()
	if welcome.Drained && !a.tracker.Draining {
		a.cfg.Log.Warn(`this worker is drained, so it gets no tasks; "farm worker drain --undo" with its name ends the drain`)
	}
	a.outbox.Open()
	if a.isolation != "" {
		a.SetIsolation(a.isolation)
	}
	if a.reportedUse != nil {
		a.outbox.Use(a.reportedUse)
	}
	if a.resized {
		a.sendSlots()
	}
	if a.tracker.Draining {
		a.sendDraining()
	}
	a.tracker.Resume()
	for _, c := range a.pageCalls.waiting {
		a.sendPageRequest(c.request)
	}
}

// setPace adopts the lease and the interval of heartbeats that the leader has set.
func (a *Agent) setPace(welcome *api.Welcome) {
	a.lease = time.Duration(welcome.Lease)
	a.ticker.slowness = leaderstream.Slowness(time.Duration(welcome.Beat))
}

// SetIsolation tells this leader and all later ones how well the processes of attempts are
// confined. The caller must hold the lock.
func (a *Agent) SetIsolation(level string) {
	a.isolation = level
	a.outbox.Add(func(m *api.FromWorker) { m.Isolation = level })
}

// Output sends output of a running attempt to those who watch its task, or drops it if too much is
// waiting. It does not need the lock.
func (a *Agent) Output(o *api.Output) { a.outbox.Output(o) }

// Progress is like Output, for the progress of an attempt.
func (a *Agent) Progress(p *api.Progress) { a.outbox.Progress(p) }
