package worker

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"strings"
	"time"

	"farm/api"
	"farm/internal/attempts"
)

// child is a child process in the pool. The worker's mu guards all fields except process
// and requests.
type child struct {
	process  *process
	requests chan *childRequest // contains at most one; closed when the child must end

	busy             bool
	retired          bool
	lastUse          uint64 // position of its last attempt among all attempts of the worker; 0 if it is unused
	attempts         uint64
	declarationsHash uint64                    // hash of the declarations that it loaded last
	namespace        *attempts.CachedNamespace // the namespace that it holds, nil if none
	contentID        uint64
}

const (
	// spareChildren is the number of unused children that are kept ready, so that a first
	// cell does not wait for a new process.
	spareChildren = 2
	// memoryCheckInterval is the number of attempts after which a child's memory is
	// checked.
	memoryCheckInterval = 64
	// restartDelay is the time between a failed start of a child and the next one.
	restartDelay = time.Second
)

// startSpares starts children until spareChildren are unused. The caller must hold mu.
func (w *Worker) startSpares() {
	if w.closing || time.Now().Before(w.retryAt) {
		return
	}
	unused := w.starting
	for _, c := range w.children {
		if c.lastUse == 0 {
			unused++
		}
	}
	for unused < min(spareChildren, w.cfg.MaxChildren) && len(w.children)+w.starting < w.cfg.MaxChildren {
		unused++
		w.starting++
		w.startTokens <- struct{}{}
	}
}

// startChildren starts a child for each token in startTokens. The kernel kills children
// when the thread that started them ends, so this goroutine keeps its thread. It never
// unlocks the thread, because the thread is confined: the thread ends with the goroutine.
func (w *Worker) startChildren(ctx context.Context) {
	runtime.LockOSThread()
	thread, err := confineThread(w.cfg.Command[0])
	if err != nil {
		w.log.Warn("the system lacks a measure that confines the processes of cells", "error", err)
	}
	defer thread.close()
	for {
		select {
		case <-ctx.Done():
			w.childLoops.Wait()
			return
		case <-w.startTokens:
		}
		p, err := startProcess(w.cfg.Command, w.cfg.Limits, thread.lastInherited())
		if err != nil {
			w.startFailed(err)
			continue
		}
		p.responseMemory = w.responseMemory
		w.childLoops.Go(func() { w.serveChild(p) })
	}
}

// serveChild adds a child to the pool as soon as it is ready, and returns when the child
// has ended.
func (w *Worker) serveChild(p *process) {
	if err := p.awaitReady(w.cfg.Limits); err != nil {
		w.startFailed(err)
		return
	}
	c := &child{process: p, requests: make(chan *childRequest, 1)}
	w.mu.Lock()
	w.starting--
	w.retryAt = time.Time{}
	w.stats.Started++
	if w.isolation == "" {
		w.setIsolation(p.denied)
	}
	w.children = append(w.children, c)
	if w.closing {
		w.retire(c)
	} else {
		w.dispatch()
		w.startSpares()
	}
	w.mu.Unlock()
	w.runAttempts(c)
}

// setIsolation stores, logs and reports the level of confinement when the first child
// starts. The level depends only on the system, so it is the same for all children. The
// caller must hold mu.
func (w *Worker) setIsolation(denied []string) {
	w.isolation = isolationLevel(denied)
	if len(denied) == 0 {
		w.log.Info("the processes of cells are confined", "isolation", w.isolation)
	} else {
		w.log.Warn("the processes of cells are not fully confined", "isolation", w.isolation, "denied", denied)
	}
	w.sendIsolation()
}

func (w *Worker) sendIsolation() {
	if level := w.isolation; level != "" {
		w.outbox.Add(func(m *api.FromWorker) { m.Isolation = level })
	}
}

// fullIsolation is the level of isolation if all measures are in force.
const fullIsolation = "full"

// isolationLevel returns the level of isolation. It lists the denied measures, for example
// "no landlock, no seccomp".
func isolationLevel(denied []string) string {
	if len(denied) == 0 {
		return fullIsolation
	}
	var missing []string
	for _, d := range denied {
		name, _, _ := strings.Cut(d, ":")
		missing = append(missing, "no "+name)
	}
	return strings.Join(missing, ", ")
}

// startFailed delays the next start of a child. If no children are left, it returns the
// waiting attempts.
func (w *Worker) startFailed(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starting--
	w.retryAt = time.Now().Add(restartDelay)
	if w.closing {
		return
	}
	if len(w.children) > 0 || w.starting > 0 {
		w.log.Warn("cannot start another process for cells; retrying", "error", err, "retry_in", restartDelay)
		return
	}
	w.log.Error("cannot start any process for cells, so this worker runs nothing; retrying", "error", err, "retry_in", restartDelay)
	w.tracker.ReturnWaiting(time.Time{})
}

// runAttempts runs the requested attempts in a child until the child is retired.
func (w *Worker) runAttempts(c *child) {
	for cr := range c.requests {
		a := cr.attempt
		c.process.output.begin(func(stderr bool, at int64, data []byte) {
			w.outbox.Output(&api.Output{Task: a.Task, Attempt: a.Number, Stderr: stderr, At: uint64(at) + 1, Data: bytes.Clone(data)})
		})
		exchange := func() result {
			return c.process.exchange(cr.request, cr.timeout, func(done, total int64) {
				w.outbox.Progress(&api.Progress{Task: a.Task, Attempt: a.Number, Done: done, Total: total})
			})
		}
		res, ready := w.fetchInputs(c.process, cr)
		if ready && a.Assign.Shared != nil {
			res = w.runShared(c.process, cr, exchange)
		} else if ready {
			res = exchange()
		}
		var out attemptOutput
		out.stdout, out.stderr = c.process.output.end(res.death != nil)
		if c.attempts++; res.death == nil && res.response != nil && c.attempts%memoryCheckInterval == 0 && c.process.residentBytes() > w.cfg.Limits.RecycleBytes {
			res.response.retireChild = true
		}
		w.finish(c, a, res, out)
	}
	c.process.kill()
	c.process.close()
}

// retire removes a child from the pool. The goroutine of serveChild then ends the process.
// The caller must hold mu.
func (w *Worker) retire(c *child) {
	if c.retired {
		return
	}
	c.retired = true
	w.stats.Died++
	c.namespace = nil
	if i := slices.Index(w.children, c); i >= 0 {
		w.children = slices.Delete(w.children, i, i+1)
	}
	close(c.requests)
}

// killChildren kills all children and their attempts.
func (w *Worker) killChildren() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closing = true
	w.tracker.DiscardRunning()
	for _, c := range slices.Clone(w.children) {
		w.retire(c)
	}
}
