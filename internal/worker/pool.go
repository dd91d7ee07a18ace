package worker

import (
	"context"
	"runtime"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk/transfer"
	"farm/internal/sandbox/confine"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// This file has the pool of child processes. startSpares asks for children, one goroutine
// (startChildren) starts them, and each child then has a goroutine (serveChild) that runs its
// requests until the child is retired.

// child is a child process in the pool. The agent's lock guards all fields except executor,
// process, requests and attempt.
type child struct {
	executor *cellExecutor
	process  *process
	requests chan *childRequest // contains at most one; closed when the child must end
	attempt  runner.Attempt     // the running one; it is a part of the child, so that it needs no allocation

	checking          bool // it is busy with a check of source
	busy              bool
	retired           bool                      // it has left the pool
	holdsRare         bool                      // its namespace runs too rarely to be worth keeping
	lastUse           uint64                    // position of its last attempt among all attempts of the worker; 0 if it is unused
	declarationsHash  uint64                    // hash of the declarations that it loaded last
	namespace         *attempts.CachedNamespace // the namespace that it holds, nil if none
	contentID         uint64                    // CachedNamespace.Content of the items that it holds
	heldBytes         int64                     // memory for its namespace, as measured after its last attempt
	namespaceOverhead int64                     // extra memory that it gets for the held bytes; see memory.go
	workingCopyState

	stopReading func() // stops the reading of products for its last attempt; can be nil
}

// childRequest is an attempt that a child must run, or a check of source.
type childRequest struct {
	attempt     *runner.Attempt // nil for a check
	check       *sourceCheck    // nil for an attempt
	request     *request
	timeout     time.Duration
	productsCtx context.Context // for reading the products of earlier jobs; nil outside a pipeline

	heldBytes, namespaceOverhead int64           // of the child, for the namespace that it keeps
	inStatefulProcess            bool            // the child has changes of earlier attempts that the items lack
	hasStored                    bool            // the child has entered gcpace.Storing
	highestLimit                 subprocess.Size // the greatest limit of the child during the request

	cpuBefore      time.Duration                  // processor time of the child before the attempt
	namespaceBytes int64                          // size of the namespace's items before the attempt
	largeItems     map[string]*attempts.LargeItem // its large items at that time
}

const (
	// spareChildren is the number of unused children that are kept ready, so that a first
	// cell does not wait for a new process.
	spareChildren = 2
	// restartDelay is the time between a failed start of a child and the next one.
	restartDelay = time.Second
)

// startSpares starts children until spareChildren are unused. The caller must hold the lock.
func (e *cellExecutor) startSpares() {
	if e.Closing() || time.Now().Before(e.retryAt) {
		return
	}
	unused := e.starting
	for _, c := range e.children {
		if c.lastUse == 0 {
			unused++
		}
	}
	wanted := min(spareChildren, e.cfg.MaxChildren)
	if e.stats.Started == 0 {
		wanted = 1 // the first child is ready sooner if it need not share the processors
	}
	for unused < wanted && len(e.children)+e.starting < e.maxChildren() {
		unused++
		e.starting++
		e.startTokens <- struct{}{}
	}
}

// startChildren starts a child for each token in startTokens. The kernel kills children
// when the thread that started them ends, so this goroutine keeps its thread. It never
// unlocks the thread, because the thread is confined: the thread ends with the goroutine.
func (e *cellExecutor) startChildren(ctx context.Context) {
	runtime.LockOSThread()
	thread, err := confine.EnterThread(e.cfg.Command[0])
	if err != nil {
		e.Log.Warn("the system lacks a measure that confines the processes of cells", "error", err)
	}
	defer thread.Close()
	for {
		select {
		case <-ctx.Done():
			e.childLoops.Wait()
			return
		case <-e.startTokens:
		}
		p, err := startProcess(e.cfg.Command, e.cfg.Limits, thread.LastInherited(responseFD))
		if err != nil {
			e.startFailed(err)
			continue
		}
		p.responseMemory = e.Budget
		e.childLoops.Go(func() { e.serveChild(p) })
	}
}

// serveChild adds a child to the pool as soon as it is ready, and returns when the child
// has ended.
func (e *cellExecutor) serveChild(p *process) {
	// A worker that stops kills the starting child instead of waiting for it.
	cancelKill := context.AfterFunc(e.runContext, func() { _ = p.cmd.Process.Kill() })
	err := p.awaitReady(e.cfg.Limits)
	cancelKill()
	if err != nil {
		e.startFailed(err)
		return
	}
	c := &child{executor: e, process: p, requests: make(chan *childRequest, 1)}
	e.Agent.Lock()
	e.starting--
	e.retryAt, e.startErr = time.Time{}, nil // forgets the failed starts
	e.stats.Started++
	if e.isolation == "" {
		e.setIsolation(p.denied)
	}
	e.children = append(e.children, c)
	p.budgetEntry = e.Agent.Open(c)
	// The worker needs the memory for a large frame only while it decodes that frame.
	p.link.Admit = func(bytes int64) error { return p.budgetEntry.Receive(0 /* kept */, bytes) }
	if e.Closing() {
		e.retire(c)
	} else {
		e.Agent.Dispatch()
		e.startSpares()
	}
	e.Agent.Unlock()
	e.serveRequests(c)
}

// setIsolation stores, logs and reports the level of confinement when the first child
// starts. The level depends only on the system, so it is the same for all children. The
// caller must hold the lock.
func (e *cellExecutor) setIsolation(denied []string) {
	e.isolation = confine.Level(denied)
	if len(denied) == 0 {
		e.Log.Info("the processes of cells are confined", "isolation", e.isolation)
	} else {
		e.Log.Warn("the processes of cells are not fully confined", "isolation", e.isolation, "denied", denied)
	}
	e.Agent.SetIsolation(e.isolation)
}

// startFailed delays the next start of a child. If a start after that delay fails too and no
// children are left, it reports the fault for the cells that get a slot, and returns the other
// waiting attempts. One killed child is not worth moving a namespace.
func (e *cellExecutor) startFailed(err error) {
	e.Agent.Lock()
	defer e.Agent.Unlock()
	e.starting--
	now := time.Now()
	if !e.retryAt.IsZero() && !now.Before(e.retryAt) { // the start after the delay has failed too
		e.startErr = err
	}
	e.retryAt = now.Add(restartDelay)
	if e.runContext.Err() != nil {
		return
	}
	if len(e.children) > 0 || e.starting > 0 {
		e.Log.Warn("cannot start another process for cells; retrying", "error", err, "retry_in", restartDelay)
		return
	}
	e.Log.Error("cannot start any process for cells, so this worker runs nothing; retrying", "error", err, "retry_in", restartDelay)
	if e.startErr != nil {
		e.Agent.Dispatch()
		e.Agent.ReturnWaiting()
	}
}

// serveRequests runs the requests of a child until the child is retired.
func (e *cellExecutor) serveRequests(c *child) {
	p := c.process
	for cr := range c.requests {
		if cr.check != nil {
			e.runCheck(c, cr)
			continue
		}
		attempt := cr.attempt
		p.output.Begin(subprocess.OutputOf(e.Agent, attempt.Attempt))
		res := c.applyBudgetRefusal(cr, e.runAttempt(c, cr))
		attempt.FurtherBegun = cr.request.furtherBegun(res)
		attempt.Stdout, attempt.Stderr = p.output.End(res.death != nil)
		attempt.Usage = e.measureAndCheckMemory(c, cr, &res)
		e.finish(c, cr, res)
	}
	p.kill()
	p.close()
}

// measureAndCheckMemory returns the usage of the request that has just ended. It records in res
// whether the child has exceeded its memory, or has become too large for further requests.
func (e *cellExecutor) measureAndCheckMemory(c *child, cr *childRequest, res *result) *api.Usage {
	p := c.process
	usage := p.measure(cr)
	res.exceededMemory = p.meter.Exceeded()
	if res.death != nil || res.response == nil {
		return usage
	}
	stored := cr.request.storedBytes + int64(res.response.changedBytes()) // the namespace is no larger before or after the attempt
	res.namespaceOverhead = subprocess.NamespaceOverhead(res.response.heldBytes, e.maxOverhead(stored))
	res.bloated = c.isBloated(cr.request.allotment, res.response.heldBytes, stored)
	// A stateful process must encode its changes before it is replaced.
	if res.exceededMemory || (res.bloated && !res.response.keepsChanges) {
		res.response.retireChild = true
		p.kill() // its memory must be free before the next attempt books it
	}
	return usage
}

// occupy makes an idle child busy. The caller must hold the lock.
func (e *cellExecutor) occupy(c *child) {
	e.lastUse++
	c.busy, c.lastUse = true, e.lastUse
	c.process.meter.Begin()
	c.process.limit.Store(nil)
}

// release makes a child available after a request, or retires it. The caller must hold the lock.
func (e *cellExecutor) release(c *child, res result) {
	c.process.link.Reset()
	c.busy, c.checking = false, false
	c.process.budgetEntry.Release(c.process.meter.IdlePrivate())
	asksToRetire := res.response != nil && res.response.retireChild
	if c.retired { // retire has left the entry open, because the child was busy
		c.process.budgetEntry.Close()
	}
	if res.death != nil || asksToRetire || c.process.meter.Exceeded() {
		e.retire(c)
	}
}

// runAttempt fetches what an attempt lacks, and runs it.
func (e *cellExecutor) runAttempt(c *child, cr *childRequest) result {
	p, attempt := c.process, cr.attempt
	exchange := func() result { return c.exchange(cr, attempt.SendProgress) }
	p.checkpoints = subprocess.Relay{Agent: e.Agent, Attempt: attempt.Attempt}
	defer func() { p.checkpoints = subprocess.Relay{} }()
	if res, ready := e.fetchInputs(p, cr); !ready {
		return res
	}
	if attempt.Shared != nil {
		return e.runTransaction(p, cr, exchange)
	}
	res := e.supplyValues(p, cr, exchange)
	if !succeededInChild(res) {
		return res
	}
	// The child may have sent patches in place of large items (patches.go).
	err := e.fetchBases(p, cr, res.response)
	if err == nil {
		err = e.applyPatches(p, res.response, cr)
	}
	if err == nil {
		return res
	}
	e.Budget.Release(res.response.reservedBytes)
	if headroom.IsRefusal(err) {
		return p.failForMemory(err, afterCode)
	}
	failed := &response{failure: outcome.FailureOf(outcome.Internal, err, transfer.IsLost(err))}
	failed.retireChild = true // it has changes that no report will have
	return result{response: failed, interruption: p.link.End()}
}

// retire removes a child from the pool. The goroutine of serveChild then ends the process.
// The caller must hold the lock.
func (e *cellExecutor) retire(c *child) {
	if c.retired {
		return
	}
	c.retired = true
	e.stats.Died++
	c.namespace = nil
	if !c.busy {
		c.process.budgetEntry.Close()
	}
	if i := slices.Index(e.children, c); i >= 0 {
		e.children = slices.Delete(e.children, i, i+1)
	}
	close(c.requests)
}

// retireAll ends all children, the busy ones after their discarded attempts. The caller must hold
// the lock.
func (e *cellExecutor) retireAll() {
	for _, c := range slices.Clone(e.children) {
		e.retire(c)
	}
}
