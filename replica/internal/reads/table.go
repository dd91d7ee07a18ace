package reads

import (
	"cmp"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/replica/internal/errs"
	"farm/replica/internal/store"
	"farm/scheduler"
)

// A read takes this way through the table:
//
//	Start        encodes the arguments
//	assign       checks the object, the method and the limits, and chooses a worker
//	send         gives the worker the method and the items of the object
//	TakeReports  takes the worker's answer, or assigns the read again
//	end          frees the read, whose Done is called when the locks are free
//
// Review ends the reads that get no answer, and assigns those again that have no worker.

// Request is a read whose token has been checked.
type Request struct {
	*api.ReadObject
	By string // ID of the token, or empty
	// Abandoned reports whether the client has gone.
	Abandoned func() bool
	// Done gets the outcome or an error, exactly once and outside all locks. It must not block.
	// After NOT_LEADER the read belongs to the next leader.
	Done func(*api.Task, *api.Error)
}

// CountFunc counts an ended read in the metrics. took is 0 unless the method has run. The table
// calls it under its lock.
type CountFunc func(pattern, method, result string, took time.Duration)

// Table has the unanswered reads of a leader. It is safe for concurrent use.
type Table struct {
	Count CountFunc // set it before the first read; can be nil
	store *store.Store

	mu         sync.Mutex
	unanswered map[*read]bool
	allowance  allowance
	workers    map[string]*Worker  // by ID; only those with slots for reads
	versions   map[string]*version // by pattern
	lastNumber uint64              // number of the read that was sent last
	ended      []*read             // withLocks calls their Done when the locks are free

	late       missesByMethod // reads that a worker has not answered in time
	unassigned missesByMethod // reads for which there was no worker
}

// read is an unanswered request.
type read struct {
	Request
	work     []byte // encoded api.Work
	timeout  time.Duration
	deadline time.Time
	owners   owners   // the accounts in the allowance to which the read is charged
	usage    usage    // what the read is charged
	version  *version // the deployed code; nil unless that code permits the read

	worker *Worker           // nil while the read waits for one
	number uint64            // as in api.Assign.Read
	chunks []*chunk.Manifest // the large values of the object, which the worker may fetch

	avoided      []*Worker // workers that have given the read back
	unfitOutcome *api.Task // the failure on the last of these workers, if another try would repeat it
	obstacle     string    // why the read has no worker, for the error after the timeout

	lacksWorker bool // no worker could run it at the last try

	// One of these is set when the read ends.
	outcome *api.Task
	refusal *api.Error
}

// New returns an empty table.
func New(nodeStore *store.Store) *Table {
	return &Table{
		store:      nodeStore,
		unanswered: map[*read]bool{},
		allowance:  newAllowance(),
		workers:    map[string]*Worker{},
		versions:   map[string]*version{},
		late:       missesByMethod{},
		unassigned: missesByMethod{},
	}
}

// withLocks calls f with both locks, and then answers the reads that f has ended. It returns false
// without calling f if the node is stopping.
func (t *Table) withLocks(f func(*scheduler.State)) (called bool) {
	var ended []*read
	t.store.FSM.View(func(state *scheduler.State) {
		t.mu.Lock()
		defer t.mu.Unlock()
		f(state)
		called = true
		ended, t.ended = t.ended, nil
	})
	for _, r := range ended {
		r.Done(r.outcome, r.refusal)
	}
	return called
}

// Start begins a read. The state must have passed a read barrier since the request arrived.
func (t *Table) Start(req Request) {
	work, refusal := encodeWork(req.ReadObject)
	if refusal != nil {
		req.Done(nil, refusal)
		return
	}
	timeout := min(cmp.Or(time.Duration(req.Timeout), taskopts.ReadTimeout), taskopts.MaxReadTimeout)
	r := &read{Request: req, work: work, timeout: timeout, deadline: time.Now().Add(timeout)}
	called := t.withLocks(func(state *scheduler.State) { t.assign(state, r) })
	if !called {
		req.Done(nil, errs.API(api.Code_UNAVAILABLE, "the node is stopping"))
	}
}

// assign sends a read to a worker, refuses the read, or leaves it to the next Review.
func (t *Table) assign(state *scheduler.State, r *read) {
	var refusal *api.Error
	r.version, refusal = t.versionFor(state, r.ReadObject)
	ns := state.Namespace(r.Namespace)
	switch {
	case refusal != nil:
		t.refuse(r, refusal)
		return
	case ns == nil || ns.Items == 0: // a waiting or failed first call leaves a record without items
		t.refuse(r, errs.API(api.Code_NOT_FOUND, "there is no object %s", r.Namespace))
		return
	case !t.admit(r):
		t.refuse(r, errs.NoRoom("too many reads are not answered yet: the limit is %d reads with %d MiB, and half of that for one token", maxReads, maxBytes>>20))
		return
	}
	r.lacksWorker = false
	worker := t.chooseWorker(state, ns, r)
	switch {
	case worker != nil:
		t.send(state, ns, r, worker)
	case r.unfitOutcome != nil: // no other worker is left, so that failure is the answer
		t.answer(r, r.unfitOutcome)
	case len(r.avoided) > 0:
		// All suitable workers have given the read back. The next Review tries them again.
		r.avoided = nil
	default:
		r.obstacle = `no connected worker meets the needs of the deployment; see "farm status"`
		r.lacksWorker = true
		t.unassigned.add(r, time.Now())
	}
}

// admit counts a new read in the allowance, and reports whether the limits permit it. A read that
// is assigned again has already been counted.
func (t *Table) admit(r *read) bool {
	if t.unanswered[r] {
		return true
	}
	r.owners = owners{token: r.By, deployment: r.version.Pattern, object: r.Namespace}
	if !t.allowance.admits(r.owners) {
		return false
	}
	t.unanswered[r] = true
	t.setUsage(r, usage{reads: 1, bytes: len(r.work)})
	return true
}

// setUsage changes what a read is charged in the allowance.
func (t *Table) setUsage(r *read, newUse usage) {
	t.allowance.replace(r.owners, r.usage, newUse)
	r.usage = newUse
}

// Review ends the reads that are late or abandoned, and assigns those again that have no worker, a
// lost worker or old code. The node calls it regularly, also while it does not lead.
func (t *Table) Review(now time.Time) {
	t.mu.Lock()
	idle := len(t.unanswered) == 0
	t.mu.Unlock()
	if idle {
		return
	}
	t.withLocks(func(state *scheduler.State) {
		for r := range t.unanswered {
			switch {
			case now.After(r.deadline):
				t.timeOut(r, now)
			case r.Abandoned():
				t.abandon(r, now)
			case !t.store.Leads():
				t.refuse(r, errs.API(api.Code_NOT_LEADER, "node %s is not the leader", t.store.ID))
			case !t.hasLiveWorker(state, r) || r.hasOldCode(state):
				r.withdraw()
				t.assign(state, r)
			}
		}
	})
}

// hasLiveWorker reports whether a read was sent on a stream that is still the present one of its
// worker.
func (t *Table) hasLiveWorker(state *scheduler.State, r *read) bool {
	return r.worker != nil && t.streamOf(state.Worker(r.worker.id)) == r.worker
}

// timeOut ends a read whose time is over.
func (t *Table) timeOut(r *read, now time.Time) {
	if !r.lacksWorker { // otherwise t.unassigned already has the miss
		t.late.add(r, now)
	}
	t.refuse(r, r.timeoutError())
}

// abandon ends a read whose caller has left.
func (t *Table) abandon(r *read, now time.Time) {
	if !r.lacksWorker && r.hasWaitedLong(now) {
		t.late.add(r, now)
	}
	r.refusal = errs.API(api.Code_UNAVAILABLE, "the client has gone")
	t.end(r, "abandoned")
}

// hasOldCode reports whether the deployment has changed since the read was assigned.
func (r *read) hasOldCode(state *scheduler.State) bool {
	return state.DeploymentOf(r.Namespace) != r.version.Deployment
}

func (r *read) timeoutError() *api.Error {
	if r.worker != nil {
		return errs.API(api.Code_TIMEOUT, "worker %s has not finished the read after %v", r.worker.id, r.timeout)
	}
	return errs.API(api.Code_TIMEOUT, "the read has not run after %v: %s", r.timeout, r.obstacle)
}

// resultOfCode has the refusals that count in the metrics, with their labels.
var resultOfCode = map[api.Code]string{api.Code_NOT_FOUND: "not-found", api.Code_LIMIT: "refused", api.Code_TIMEOUT: "timeout"}

// refuse ends a read with an error.
func (t *Table) refuse(r *read, refusal *api.Error) {
	r.refusal = refusal
	t.end(r, resultOfCode[refusal.Code])
}

// answer ends a read with the outcome from its worker.
func (t *Table) answer(r *read, outcome *api.Task) {
	r.outcome = outcome
	t.late.addAnswer(r)
	result := outcome.State
	if outcome.Error.GetKind() == kinds.ReturnedError {
		result = "error"
	}
	t.end(r, result)
}

// end removes a read that has its outcome or refusal. result is its label in the metrics, or empty
// if the read does not count there.
func (t *Table) end(r *read, result string) {
	r.withdraw()
	t.setUsage(r, usage{})
	delete(t.unanswered, r)
	t.ended = append(t.ended, r)
	if t.Count != nil && r.version != nil && result != "" {
		t.Count(r.version.Pattern, r.Method, result, time.Duration(r.outcome.GetTook()))
	}
}
