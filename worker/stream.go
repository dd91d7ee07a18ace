package worker

import (
	"context"
	"time"

	"farm/api"
	"farm/internal/leaderstream"
)

// Stream is a connection to the leader.
type Stream = leaderstream.Stream

// Dialer opens a stream to the leader.
type Dialer = leaderstream.Dialer

// leaderHandler implements leaderstream.Endpoint.
type leaderHandler struct{ *Worker }

// Connected implements leaderstream.Endpoint. It stores the function that cancels the stream,
// and returns the worker's attempts.
func (w leaderHandler) Connected(cut context.CancelFunc) *api.Hello {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancelStream = cut
	w.outbox.BeginHello()
	h := &api.Hello{Worker: w.cfg.ID, Incarnation: w.cfg.Incarnation, Node: w.cfg.Node, Slots: uint32(w.cfg.Slots), Has: w.cfg.Has}
	w.tracker.FillHello(h)
	return h
}

// Disconnected implements leaderstream.Endpoint.
func (w leaderHandler) Disconnected() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancelStream = nil
	w.outbox.Close()
	w.signalDrain()
}

// Handle implements leaderstream.Endpoint. It carries out all instructions of a message before
// any further attempt starts. It returns false if the worker lacks data that the leader
// expects it to have. Then a new stream is necessary.
func (w leaderHandler) Handle(m *api.ToWorker) (ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ok = true
	now := time.Now()
	for _, i := range m.Instructions {
		if i.GetWelcome() != nil {
			w.resume()
		} else if !w.tracker.Handle(i, now) {
			ok = false
		}
	}
	for _, ns := range w.tracker.TakeFetches() {
		w.fetchers.Go(func() { w.fetchLargeItems(w.runContext, ns) })
	}
	w.tracker.Evict(w.cfg.Limits.CacheBytes)
	w.dispatch()
	w.signalUploads()
	w.signalDrain()
	return ok
}

// resume opens the outbox when the leader has confirmed the Hello of a new stream, and
// repeats everything that the previous leader may not have received. The caller must hold
// mu.
func (w *Worker) resume() {
	w.outbox.Open()
	w.sendIsolation()
	if w.tracker.Draining {
		w.sendDraining()
	}
	w.tracker.Resume()
}
