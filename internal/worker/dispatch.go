package worker

import (
	"cmp"
	"context"
	"hash/maphash"
	"maps"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// This file starts the attempt of a cell. Prepare chooses the idle child in which the namespace
// loads fastest, and Start passes the request to the goroutine of that child (pool.go).

// Prepare implements agent.Executor. It returns an idle child, or an execution that reports why
// none can start. It returns nil if the attempt must wait for a child.
func (e *cellExecutor) Prepare(a *attempts.Attempt) agent.Execution {
	// Code that can wait, import namespaces or save checkpoints needs a commit after each round, so
	// it cannot run in a store interval.
	if a.MustCheckCode() {
		a.NeedsStores = namespace.NeedsStores(a.Namespace.Items, a.Work.GetSource(), a.KeepsCheckpoints())
	}
	if a.NeedsStores && a.InStoreInterval() { // a wait would undo its changes, and with them the working copy
		return &failedExecution{executor: e, err: runner.WorkingCopyLost("the code of the namespace can wait, save checkpoints or import namespaces")}
	}
	if a.StatefulProcess() != nil {
		return e.prepareInStatefulProcess(a)
	}
	if c := e.chooseChild(a); c != nil {
		return c
	}
	e.retireAbandoned()
	e.retireIdleIfFull()
	e.startSpares()
	if e.startErr != nil && len(e.children)+e.starting == 0 && !e.Closing() {
		return &failedExecution{executor: e, err: e.startErr}
	}
	return nil
}

// smallNamespace is the size in bytes up to which a namespace loads very fast. For such a
// namespace, it is better to reuse the child of another small namespace with the same declarations
// than to take an unused child.
const smallNamespace = 64 << 10

// loadsFast reports whether a namespace is small, or nil.
func loadsFast(ns *attempts.CachedNamespace) bool { return ns == nil || ns.ItemBytes <= smallNamespace }

// childRank states how well an idle child suits an attempt. The best rank comes first.
type childRank int

const (
	holdsNamespace    childRank = iota // holds the namespace of the attempt
	sameDeclarations                   // has the same declarations, and holds no namespace
	freeSwitch                         // like fastSwitch, but its namespace runs too rarely to be worth keeping
	fastSwitch                         // has the same declarations, and holds another namespace; both are small
	unusedChild                        // has never run an attempt
	freeForPrivate                     // holds no namespace, and that of the attempt is private
	slowSwitch                         // has the same declarations, and holds another namespace; one of them is large
	otherDeclarations                  // has other declarations, and holds no namespace
	holdsOther                         // has other declarations, and holds another namespace
	noChild                            // is worse than the rank of every child
)

// chooseChild returns the idle child with the best rank. It returns nil if all children are busy,
// or too large for the attempt.
func (e *cellExecutor) chooseChild(a *attempts.Attempt) *child {
	var best *child
	bestRank := noChild
	hash := declarationsHash(a)
	for _, c := range e.children {
		if c.busy || c.keepsChanges { // a child with a working copy serves no other attempt
			continue
		}
		if c.namespace != nil && c.namespace.Items == nil {
			c.namespace = nil // the worker has removed the namespace
		}
		rank := c.rank(a, hash)
		winsTie := rank == bestRank && c.winsTieAgainst(best, rank)
		better := rank < bestRank || winsTie
		if better && e.suits(c, a) {
			best, bestRank = c, rank
		}
	}
	return best
}

// winsTieAgainst decides between two children of one rank. Usually the least recently used child
// wins, and gives up its namespace. If neither child would lose anything, the most recently used
// one wins. It is faster, because the processor's caches still have its memory.
func (c *child) winsTieAgainst(other *child, rank childRank) bool {
	if rank == sameDeclarations || rank == freeSwitch {
		return c.lastUse > other.lastUse
	}
	return c.lastUse < other.lastUse
}

// isRare reports whether a namespace runs too rarely to keep a child: since its last attempt, the
// worker has run more attempts than it has children. If a step visits 100 namespaces with 16
// children, each child loses its namespace before the next step. Using all 16 in turn would save no
// load, and each cell would start with cold caches.
func (e *cellExecutor) isRare(ns *attempts.CachedNamespace) bool {
	return ns.LastUse != 0 && e.lastUse-ns.LastUse > uint64(len(e.children))
}

// rank returns the rank of an idle child for an attempt. hash is the hash of the attempt's
// declarations.
func (c *child) rank(a *attempts.Attempt, hash uint64) childRank {
	hasSameDeclarations := c.declarationsHash == hash && c.lastUse != 0 // lastUse is 0 for an unused child
	areSmall := loadsFast(c.namespace) && loadsFast(a.Namespace)
	switch {
	case a.Namespace != nil && c.namespace == a.Namespace:
		return holdsNamespace
	case hasSameDeclarations && c.namespace == nil:
		return sameDeclarations
	case hasSameDeclarations && areSmall && c.holdsRare:
		return freeSwitch
	case hasSameDeclarations && areSmall:
		return fastSwitch
	case c.lastUse == 0:
		return unusedChild
	case a.Namespace == nil && c.namespace == nil:
		return freeForPrivate
	case hasSameDeclarations:
		return slowSwitch
	case c.namespace == nil:
		return otherDeclarations
	}
	return holdsOther
}

var sourceHashSeed = maphash.MakeSeed()

// declarationsHash returns the same number for attempts whose declarations are probably
// equal.
func declarationsHash(a *attempts.Attempt) uint64 {
	switch {
	case a.Namespace != nil:
		return a.Namespace.DeclarationsHash
	case a.Shared != nil:
		// Transactions that differ only in the names of their namespaces share their code, so a
		// hash of the source would be too strict.
		return uint64(len(a.Shared.Namespaces))
	case a.JobSpec != nil:
		return maphash.String(sourceHashSeed, a.JobSpec.Source)
	case a.Work != nil:
		return maphash.String(sourceHashSeed, a.Work.Source)
	}
	return 0
}

// Start implements agent.Execution. It sends an attempt to an idle child.
func (c *child) Start(attempt *attempts.Attempt) {
	e := c.executor
	e.Begin(&c.attempt, attempt, c)
	req := c.newWorkingCopyRequest()
	if attempt.Namespace == nil {
		c.namespace = nil
		req.mode = loadAll
		c.declarationsHash = declarationsHash(attempt)
	} else {
		e.loadInto(req, attempt.Namespace, c)
	}
	e.occupy(c)
	grant := c.attempt.Grant
	req.allotment, req.units = allotment{cpus: int(grant.CPUs), memory: grant.Memory}, grant.Units
	e.limitIdleMemory()
	cr := &childRequest{
		attempt: &c.attempt, request: req, timeout: c.attempt.Timeout(e.cfg.Limits.Timeout),
		namespaceOverhead: c.namespaceOverhead, cpuBefore: c.process.meter.CPU(),
		inStatefulProcess: attempt.StatefulProcess() != nil,
	}
	if len(attempt.Assign.Feeds) > 0 { // a task in a pipeline
		cr.productsCtx, c.stopReading = context.WithCancel(context.Background())
	}
	if req.mode != loadAll {
		cr.heldBytes = c.heldBytes // the child keeps its namespace, with the memory for it
	}
	c.process.budgetEntry.Claim(attempt, cr.heldBytes)
	c.attempt.Watch(c, c.process.output, cr.cpuBefore)
	if ns := attempt.Namespace; ns != nil {
		cr.namespaceBytes = ns.ItemBytes
		if len(ns.Large) > 0 {
			cr.largeItems = maps.Clone(ns.Large)
			req.mayPatch = req.kind != encodeWorkingCopy || hasChunks(ns.Large)
			req.listOmitted(ns.Large)
		}
	}
	c.requests <- cr
}

// hasChunks reports whether the worker has the content of at least one of the large items.
// Otherwise a patch would cost the download of its base.
func hasChunks(items map[string]*attempts.LargeItem) bool {
	for _, item := range items {
		if item.Chunks() != nil {
			return true
		}
	}
	return false
}

// Cancel implements agent.Execution.
func (c *child) Cancel() { c.interrupt(subprocess.Stopped) }

// Discard implements agent.Execution.
func (c *child) Discard() { c.interrupt(subprocess.Discarded) }

func (c *child) interrupt(reason subprocess.Interruption) {
	c.process.link.Interrupt(reason)
	if c.stopReading != nil {
		c.stopReading()
	}
}

// loadInto chooses the cheapest way to load a namespace into a child, adds it to the
// request, and assigns the child to the namespace.
func (e *cellExecutor) loadInto(req *request, ns *attempts.CachedNamespace, c *child) {
	req.mode = c.loadMode(ns)
	switch req.mode {
	case loadNothing:
		e.stats.Kept++
	case loadDelta:
		req.delta = delta{Put: ns.LastUpdate.Delta.Put, Delete: ns.LastUpdate.Delta.Delete}
		e.stats.Updated++
	case loadAll:
		req.items = maps.Clone(ns.Items)
		ns.Unload(warning.SlowNewProcess) // records why its values must be loaded again
		e.stats.Restored++
		if limit := e.cfg.Limits.CacheBytes; ns.ItemBytes > limit {
			e.Log.Warn("a namespace is too large to stay on this worker between cells; divide it, or give the worker more memory", "namespace", ns.Name, "bytes", ns.ItemBytes, "limit", limit)
		}
	}
	// Only one child holds a namespace.
	for _, other := range e.children {
		if other.namespace == ns {
			other.namespace = nil
		}
	}
	c.namespace, c.holdsRare = ns, e.isRare(ns)
	ns.LastUse = e.lastUse + 1 // as occupy will number the attempt
	c.contentID, c.declarationsHash = ns.Content, ns.DeclarationsHash
}

// loadMode returns the cheapest way to load a namespace, which can be nil, into the child.
func (c *child) loadMode(ns *attempts.CachedNamespace) loadMode {
	switch {
	case ns == nil || c.namespace != ns:
		return loadAll
	case c.contentID == ns.Content:
		return loadNothing
	case ns.LastUpdate != nil && ns.LastUpdate.From == c.contentID:
		return loadDelta
	}
	return loadAll
}

// putItem adds an item to a map, which can be nil, and returns the map.
func putItem[V any](m map[string]V, key string, value V) map[string]V {
	if m == nil {
		m = map[string]V{}
	}
	m[key] = value
	return m
}

// newRequest returns the request that makes a child run the attempt, without the namespace.
func newRequest(attempt *runner.Attempt) *request {
	req := &request{task: attempt.Task, attempt: attempt.NumberForCode(), job: attempt.Assign.Job, subtaskBase: attempt.Assign.SubtaskBase, runAt: attempt.Assign.RunAt}
	req.place = attempt.Place()
	req.omitsJSON = attempt.Assign.Namespace != "" || attempt.Shared != nil
	req.receivers = attempt.Assign.Receivers
	if attempt.Namespace != nil {
		req.namespace = attempt.Namespace.Name
	}
	if attempt.Shared != nil {
		req.addTransactionItems(attempt.Shared)
	}
	work := attempt.Work
	req.args, req.files = work.Args, work.Files
	if req.files == nil {
		req.files = attempt.JobSpec.GetFiles()
	}
	req.isTrial = mapjob.IsTrial(work, attempt.Number)
	req.addDependencies(attempt.Assign.After)
	req.defaultEngine = work.DefaultEngine
	switch {
	case attempt.Assign.Fold:
		req.addFold(attempt)
	case work.IsMessage:
		req.isMessage, req.strict = true, true
		req.call, req.inputs, req.encoded = work.Call, work.Inputs, work.Encoded
		req.furtherMessages = listDirectMessages(attempt)
	case work.Set != nil:
		req.setVariable, req.value, req.strict = work.Set.Key, work.Set.Json, work.Set.Strict
	default:
		req.addCell(attempt)
	}
	return req
}

// addDependencies adds the small results of the tasks on which the task depends.
func (req *request) addDependencies(dependencies []*api.Dependency) {
	for _, dependency := range dependencies {
		if dependency.ResultType != "" {
			req.resultTypes = putItem(req.resultTypes, dependency.Task, dependency.ResultType)
		}
		if dependency.LargeResult != nil {
			continue // fetchInputs adds these
		}
		if dependency.Missing == "" {
			req.results = putItem(req.results, dependency.Task, dependency.Value)
		} else {
			req.missingResults = putItem(req.missingResults, dependency.Task, []byte(dependency.Missing))
		}
	}
}

// addFold adds the work of a task that folds results of its job.
func (req *request) addFold(attempt *runner.Attempt) {
	job, assign := attempt.JobSpec, attempt.Assign
	req.isFold = true
	req.source, req.call = job.GetSource(), job.GetFoldCall()
	req.engine, req.defaultEngine = job.GetEngine(), job.GetDefaultEngine()
	req.inputs, req.encoded, req.inputType = assign.Results, assign.Encoded, assign.ResultType
	req.firstInput = attempt.Work.First
	req.needsKeys = job.GetFoldNeedsKeys()
	// Strict concerns the code that decodes the inputs. That is the fold only in a job without a
	// function.
	req.strict = job.GetStrict() && !kinds.Of(job.GetKind(), job.GetHandler()).Has(kinds.Code)
}

// addCell adds the code and the inputs of an ordinary task. Without source of its own, the task has
// the code of its job.
func (req *request) addCell(attempt *runner.Attempt) {
	job, work := attempt.JobSpec, attempt.Work
	req.source, req.call, req.engine = work.Source, work.Call, work.Engine
	req.inputs, req.firstInput = work.Inputs, work.First
	req.forFold = job.GetFoldCall() != ""
	req.strict = job.GetStrict()
	req.fitInputs = !work.Divisible // only the batches of a map are divisible, and the map has fitted them
	req.yieldAfter = mapjob.YieldAfter(attempt.Assign, work)
	if job != nil && req.source == "" {
		req.source = job.Source
		req.defaultEngine = job.DefaultEngine // a client that continues the job can have another one
		req.call = cmp.Or(req.call, job.Call)
		req.engine = cmp.Or(req.engine, job.Engine)
	}
}
