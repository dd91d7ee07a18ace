package worker

import (
	"context"
	"hash/maphash"
	"maps"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/namespace"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// Prepare implements agent.Executor. It returns an idle child, or an execution that reports why
// none can start.
func (e *cellExecutor) Prepare(a *attempts.Attempt) agent.Execution {
	// Code that can wait, import namespaces or save checkpoints needs a commit after each round, so
	// it cannot run in a store interval.
	if a.MustCheckCode() {
		a.NeedsStores = namespace.NeedsStores(a.Namespace.Items, a.Work.GetSource(), a.KeepsCheckpoints())
	}
	if a.NeedsStores && a.InStoreInterval() { // a wait would undo its changes, and with them the working copy
		return &childless{executor: e, err: runner.WorkingCopyLost("the code of the namespace can wait, save checkpoints or import namespaces")}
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
		return &childless{executor: e, err: e.startErr}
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
		if c.busy || c.keeps { // c.keeps: it has a working copy, and serves no other attempt
			continue
		}
		if c.namespace != nil && c.namespace.Items == nil {
			c.namespace = nil // the worker has removed the namespace
		}
		rank := c.rank(a, hash)
		winsTie := rank == bestRank && c.precedes(best, rank)
		better := rank < bestRank || winsTie
		if better && e.suits(c, a) {
			best, bestRank = c, rank
		}
	}
	return best
}

// precedes decides between two children of one rank. Usually the least recently used child wins,
// and gives up its namespace. If neither child would lose anything, the most recently used one
// wins. It is faster, because the processor's caches still have its memory.
func (c *child) precedes(other *child, rank childRank) bool {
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
	same := c.declarationsHash == hash && c.lastUse != 0 // lastUse is 0 for an unused child
	areSmall := loadsFast(c.namespace) && loadsFast(a.Namespace)
	switch {
	case a.Namespace != nil && c.namespace == a.Namespace:
		return holdsNamespace
	case same && c.namespace == nil:
		return sameDeclarations
	case same && areSmall && c.holdsRare:
		return freeSwitch
	case same && areSmall:
		return fastSwitch
	case c.lastUse == 0:
		return unusedChild
	case a.Namespace == nil && c.namespace == nil:
		return freeForPrivate
	case same:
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
	case a.Shared != nil: // sources that differ only in the names of namespaces share their code
		return uint64(len(a.Shared.Namespaces))
	case a.JobSpec != nil:
		return maphash.String(sourceHashSeed, a.JobSpec.Source)
	case a.Work != nil:
		return maphash.String(sourceHashSeed, a.Work.Source)
	}
	return 0
}

// Start implements agent.Execution. It sends an attempt to an idle child.
func (c *child) Start(a *attempts.Attempt) {
	e := c.executor
	e.Begin(&c.attempt, a, c)
	req := c.newWorkingCopyRequest()
	if a.Namespace == nil {
		c.namespace = nil
		req.mode = loadAll
		c.declarationsHash = declarationsHash(a)
	} else {
		e.loadInto(req, a.Namespace, c)
	}
	e.occupy(c)
	grant := c.attempt.Grant
	req.allotment, req.units = allotment{int(grant.CPUs), grant.Memory}, grant.Units
	e.limitIdleMemory()
	cr := &childRequest{attempt: &c.attempt, request: req, timeout: c.attempt.Timeout(e.cfg.Limits.Timeout), namespaceOverhead: c.namespaceOverhead, cpuBefore: c.process.meter.CPU()}
	cr.inStatefulProcess = a.StatefulProcess() != nil
	if len(a.Assign.Feeds) > 0 { // a task in a pipeline
		cr.wanted, c.stopReading = context.WithCancel(context.Background())
	}
	if req.mode != loadAll {
		cr.held = c.held // the child keeps its namespace, with the memory for it
	}
	c.process.entry.Claim(a, cr.held)
	c.attempt.Watch(c, c.process.output, cr.cpuBefore)
	if ns := a.Namespace; ns != nil {
		cr.namespaceBytes = ns.ItemBytes
		if len(ns.Large) > 0 {
			cr.bases = maps.Clone(ns.Large)
			req.mayPatch = req.kind != encodeWorkingCopy || hasChunks(ns.Large)
			req.listOmitted(ns.Large)
		}
	}
	c.requests <- cr
}

// hasChunks reports whether the worker has the content of at least one of the large items.
// Otherwise a patch would cost the download of its base.
func hasChunks(items map[string]*attempts.LargeItem) bool {
	for _, x := range items {
		if x.Chunks() != nil {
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
		ns.Unload(warning.SlowNewProcess)
		e.stats.Restored++
		if limit := e.cfg.Limits.CacheBytes; ns.ItemBytes > limit {
			e.Log.Warn("a namespace is too large to stay on this worker between cells; divide it, or give the worker more memory", "namespace", ns.Name, "bytes", ns.ItemBytes, "limit", limit)
		}
	}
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
func newRequest(a *runner.Attempt) *request {
	req := &request{task: a.Task, attempt: a.NumberForCode(), job: a.Assign.Job, subtaskBase: a.Assign.SubtaskBase, runAt: a.Assign.RunAt}
	req.place = a.Place()
	req.omitsJSON = a.Assign.Namespace != "" || a.Shared != nil
	req.receivers = a.Assign.Receivers
	if a.Namespace != nil {
		req.namespace = a.Namespace.Name
	}
	if a.Shared != nil {
		req.addShared(a.Shared)
	}
	wk := a.Work
	req.args, req.files, req.trial = wk.Args, wk.Files, mapjob.IsTrial(wk, a.Number)
	for _, d := range a.Assign.After {
		if d.ResultType != "" {
			req.resultTypes = putItem(req.resultTypes, d.Task, d.ResultType)
		}
		if d.LargeResult != nil {
			continue // fetchInputs adds these
		}
		if d.Missing == "" {
			req.results = putItem(req.results, d.Task, d.Value)
		} else {
			req.missing = putItem(req.missing, d.Task, []byte(d.Missing))
		}
	}
	if req.files == nil {
		req.files = a.JobSpec.GetFiles()
	}
	req.defaultEngine = wk.DefaultEngine
	switch {
	case a.Assign.Fold:
		req.fold, req.first = true, wk.First
		req.source, req.call, req.inputs = a.JobSpec.GetSource(), a.JobSpec.GetFoldCall(), a.Assign.Results
		req.encoded, req.inputType = a.Assign.Encoded, a.Assign.ResultType
		req.engine, req.defaultEngine = a.JobSpec.GetEngine(), a.JobSpec.GetDefaultEngine()
		req.fit = a.JobSpec.GetFoldMatchesKeys()
		// In a job without a function, only the fold decodes JSON.
		req.strict = a.JobSpec.GetStrict() && !kinds.Of(a.JobSpec.GetKind(), a.JobSpec.GetHandler()).Has(kinds.Code)
	case wk.IsMessage:
		req.call, req.inputs, req.encoded, req.message, req.strict = wk.Call, wk.Inputs, wk.Encoded, true, true
		req.further = listDirectMessages(a)
	case wk.Set != nil:
		req.set, req.value, req.strict = wk.Set.Key, wk.Set.Json, wk.Set.Strict
	default:
		req.source, req.call, req.inputs, req.first, req.engine = wk.Source, wk.Call, wk.Inputs, wk.First, wk.Engine
		req.forFold, req.strict = a.JobSpec.GetFoldCall() != "", a.JobSpec.GetStrict()
		req.fit = !wk.Divisible // only the batches of a map are divisible
		req.yieldAfter = mapjob.YieldAfter(a.Assign, wk)
		if a.JobSpec != nil && req.source == "" {
			req.source = a.JobSpec.Source
			req.defaultEngine = a.JobSpec.DefaultEngine // a client that continues the job can have another one
			if req.call == "" {
				req.call = a.JobSpec.Call
			}
			if req.engine == "" {
				req.engine = a.JobSpec.Engine
			}
		}
	}
	return req
}
