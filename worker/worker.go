package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"farm/api"
	"farm/internal/attempts"
	"farm/internal/leaderstream"
)

// Worker runs the attempts that the leader assigns to it. Create it with New.
type Worker struct {
	cfg        Setup
	log        *slog.Logger
	outbox     *leaderstream.Outbox
	connection *leaderstream.Connection

	startTokens chan struct{} // contains a token for each child process to start
	childLoops  sync.WaitGroup
	drainSignal chan struct{} // contains a token if the state changed while the worker drains

	responseMemory *memoryBudget
	uploadSignal   chan struct{} // contains a token if chunks must be uploaded
	fetchers       sync.WaitGroup
	runContext     context.Context // ends after Run has drained the worker

	mu           sync.Mutex // guards the fields below and everything that they refer to
	tracker      *attempts.Tracker
	children     []*child
	starting     int       // children that are starting
	isolation    string    // level of the children's confinement; empty before the first child started
	retryAt      time.Time // no child starts earlier, because the last start failed
	running      int       // attempts that run in children
	lastUse      uint64
	closing      bool               // Run ends, and no more children start
	cancelStream context.CancelFunc // cancels the current stream; nil without a stream
	stats        Stats              // only the counters are used
}

// New checks the configuration and returns a worker that does nothing before Run. Errors
// wrap ErrConfig.
func New(cfg Setup) (*Worker, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	w := &Worker{
		cfg:            cfg,
		log:            cfg.Logger.With("worker", cfg.ID),
		outbox:         leaderstream.NewOutbox(),
		startTokens:    make(chan struct{}, cfg.MaxChildren),
		drainSignal:    make(chan struct{}, 1),
		responseMemory: newMemoryBudget(cfg.Limits.UnsettledBytes),
		uploadSignal:   make(chan struct{}, 1),
	}
	w.tracker = attempts.New(w.outbox, cfg.Slots)
	w.tracker.NoChunks = cfg.Parts == nil
	w.connection = leaderstream.New(cfg.Dial, leaderHandler{w}, w.outbox, w.log)
	return w, nil
}

// Run receives and runs attempts until ctx ends. Then it returns the attempts that have not
// started, waits up to Limits.DrainTimeout for the running ones, kills the children and
// returns nil. Call it only once.
func (w *Worker) Run(ctx context.Context) error {
	runContext, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	w.runContext = runContext
	var loops sync.WaitGroup
	loops.Go(func() { w.startChildren(runContext) })
	loops.Go(func() { w.runPeriodic(runContext) })
	loops.Go(func() { w.runUploads(runContext) })
	disconnected := make(chan struct{})
	loops.Go(func() {
		defer close(disconnected)
		_ = w.connection.Run(runContext) // it returns only when the context or the connection ends
	})
	w.mu.Lock()
	w.startSpares()
	w.mu.Unlock()
	<-ctx.Done()
	w.drain()
	w.killChildren()
	w.connection.Close()
	select {
	case <-disconnected:
	case <-time.After(finalSendTimeout):
	}
	cancel()
	loops.Wait()
	w.childLoops.Wait()
	w.fetchers.Wait()
	return nil
}

// finalSendTimeout limits the time for sending the last messages, after all attempts have
// ended.
const finalSendTimeout = time.Second

// settleTimeout limits the time that Run waits for the leader's answers to the last
// reports. With these answers, the leader does not have to ask anybody about the attempts.
const settleTimeout = time.Second

// drain returns the waiting attempts and lets the running ones finish.
func (w *Worker) drain() {
	w.mu.Lock()
	w.tracker.Draining = true
	w.sendDraining()
	w.tracker.ReturnWaiting(time.Time{})
	w.mu.Unlock()
	w.waitUntil(w.cfg.Limits.DrainTimeout, func() bool { return w.running == 0 })
	w.waitUntil(w.cfg.Limits.DrainTimeout, func() bool { return w.tracker.CountUploads() == 0 || w.cancelStream == nil })
	w.waitUntil(settleTimeout, func() bool { return w.tracker.Count(attempts.Reported) == 0 || w.cancelStream == nil })
}

// sendDraining tells the leader to assign no more attempts. The caller must hold mu.
func (w *Worker) sendDraining() { w.outbox.Add(func(m *api.FromWorker) { m.Draining = true }) }

// waitUntil waits until done returns true or the timeout expires. It calls done with mu
// held.
func (w *Worker) waitUntil(timeout time.Duration, done func() bool) {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for {
		w.mu.Lock()
		ok := done()
		w.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-w.drainSignal:
		case <-limit.C:
			return
		}
	}
}

// signalDrain makes waitUntil check its condition again. The caller must hold mu.
func (w *Worker) signalDrain() {
	if !w.tracker.Draining {
		return
	}
	select {
	case w.drainSignal <- struct{}{}:
	default:
	}
}

// runPeriodic regularly sends new output, returns attempts that have waited too long, and
// tries again to start children.
func (w *Worker) runPeriodic(ctx context.Context) {
	t := time.NewTicker(min(streamInterval, w.cfg.Limits.ReturnAfter/2+1))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		w.mu.Lock()
		var outputs []*outputReader
		for _, c := range w.children {
			if c.busy {
				outputs = append(outputs, c.process.output)
			}
		}
		if w.running >= w.cfg.Slots || w.tracker.Draining {
			w.tracker.ReturnWaiting(time.Now().Add(-w.cfg.Limits.ReturnAfter))
		}
		w.dispatch()
		w.mu.Unlock()
		for _, r := range outputs {
			r.sendPending()
		}
	}
}

// Stats returns the current figures. It is safe for concurrent use.
func (w *Worker) Stats() Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.stats
	s.Connected = w.cancelStream != nil
	s.Isolation = w.isolation
	s.Running = w.running
	s.Unsettled, s.Waiting, s.Returned = w.tracker.Count(attempts.Reported), w.tracker.Count(attempts.Waiting), w.tracker.Returned
	s.Namespaces, s.NamespaceBytes = w.tracker.CountNamespaces(), w.tracker.MemoryBytes
	s.Children = len(w.children)
	for _, c := range w.children {
		if !c.busy {
			s.IdleChildren++
		}
	}
	return s
}
