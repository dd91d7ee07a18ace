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

// CountFunc counts an ended read. took is 0 unless the method has run. The table calls it under its
// lock.
type CountFunc func(pattern, method, result string, took time.Duration)

// Table has the unanswered reads of a leader. It is safe for concurrent use.
type Table struct {
	Count CountFunc // set it before the first read; can be nil
	store *store.Store

	mu         sync.Mutex
	open       map[*read]bool
	allowance  allowance
	workers    map[string]*Worker
	versions   map[string]*version // by pattern
	lastNumber uint64              // number of the read that was sent last
	ended      []*read             // their Done follows when the locks are free

	late     missesByMethod // reads that a worker has not answered in time
	unplaced missesByMethod // reads for which there was no worker
}

// read is an unanswered request.
type read struct {
	Request
	work     []byte // encoded api.Work
	timeout  time.Duration
	deadline time.Time
	owners   owners
	used     use
	version  *version // nil unless it permits the read

	worker *Worker           // nil while the read waits for one
	number uint64            // as in api.Assign.Read
	chunks []*chunk.Manifest // the large values of the object, which the worker may fetch

	avoided  []*Worker // workers that have given the read back
	unfit    *api.Task // the failure on the last of these workers, if another try would repeat it
	obstacle string    // for the error after the timeout

	lacksWorker bool // no worker could run it at the last try

	outcome *api.Task
	refusal *api.Error
}

// New returns an empty table.
func New(st *store.Store) *Table {
	return &Table{
		store:     st,
		open:      map[*read]bool{},
		allowance: newAllowance(),
		workers:   map[string]*Worker{},
		versions:  map[string]*version{},
		late:      missesByMethod{},
		unplaced:  missesByMethod{},
	}
}

// update calls f with both locks, and then answers the reads that f has ended. It returns false
// without calling f if the node is stopping.
func (t *Table) update(f func(*scheduler.State)) (called bool) {
	var ended []*read
	t.store.FSM.View(func(s *scheduler.State) {
		t.mu.Lock()
		defer t.mu.Unlock()
		f(s)
		called = true
		ended, t.ended = t.ended, nil
	})
	for _, r := range ended {
		r.Done(r.outcome, r.refusal)
	}
	return called
}

// Start begins a read. The state must have passed a read barrier since the request arrived.
func (t *Table) Start(q Request) {
	work, refusal := encodeWork(q.ReadObject)
	if refusal != nil {
		q.Done(nil, refusal)
		return
	}
	r := &read{Request: q, work: work, timeout: min(cmp.Or(time.Duration(q.Timeout), taskopts.ReadTimeout), taskopts.MaxReadTimeout)}
	r.deadline = time.Now().Add(r.timeout)
	if !t.update(func(s *scheduler.State) { t.place(s, r) }) {
		q.Done(nil, errs.API(api.Code_UNAVAILABLE, "the node is stopping"))
	}
}

// place sends a read to a worker, refuses the read, or leaves it to the next Review.
func (t *Table) place(s *scheduler.State, r *read) {
	var refusal *api.Error
	r.version, refusal = t.versionFor(s, r.ReadObject)
	n := s.Namespace(r.Namespace)
	switch {
	case refusal != nil:
		t.refuse(r, refusal)
		return
	case n == nil || n.Items == 0: // a waiting or failed first call leaves a record without items
		t.refuse(r, errs.API(api.Code_NOT_FOUND, "there is no object %s", r.Namespace))
		return
	case !t.admit(r):
		t.refuse(r, errs.NoRoom("too many reads are not answered yet: the limit is %d reads with %d MiB, and half of that for one token", maxReads, maxBytes>>20))
		return
	}
	r.lacksWorker = false
	switch w := t.choose(s, n, r); {
	case w != nil:
		t.send(s, n, r, w)
	case r.unfit != nil: // no other worker is left, so that failure is the answer
		t.answer(r, r.unfit)
	// All suitable workers have given the read back. The next Review tries them again.
	case len(r.avoided) > 0:
		r.avoided = nil
	default:
		r.obstacle = `no connected worker meets the needs of the deployment; see "farm status"`
		r.lacksWorker = true
		t.unplaced.add(r, time.Now())
	}
}

// admit counts a new read, unless the limits are reached.
func (t *Table) admit(r *read) bool {
	if t.open[r] {
		return true
	}
	r.owners = owners{token: r.By, deployment: r.version.Pattern, object: r.Namespace}
	if !t.allowance.admits(r.owners) {
		return false
	}
	t.open[r] = true
	t.setUse(r, use{reads: 1, bytes: len(r.work)})
	return true
}

func (t *Table) setUse(r *read, now use) {
	t.allowance.replace(r.owners, r.used, now)
	r.used = now
}

// Review ends the reads that are late or abandoned, and places those with a lost worker or old
// code. The node calls it regularly, also while it does not lead.
func (t *Table) Review(now time.Time) {
	t.mu.Lock()
	idle := len(t.open) == 0
	t.mu.Unlock()
	if idle {
		return
	}
	t.update(func(s *scheduler.State) {
		for r := range t.open {
			switch {
			case now.After(r.deadline):
				t.timeOut(r, now)
			case r.Abandoned():
				t.abandon(r, now)
			case !t.store.Leads():
				t.refuse(r, errs.API(api.Code_NOT_LEADER, "node %s is not the leader", t.store.ID))
			case r.worker == nil || t.connected(s.Worker(r.worker.id)) != r.worker || r.hasOldCode(s):
				r.withdraw()
				t.place(s, r)
			}
		}
	})
}

// timeOut ends a read whose time is over.
func (t *Table) timeOut(r *read, now time.Time) {
	if !r.lacksWorker {
		t.late.add(r, now)
	}
	t.refuse(r, r.lateness())
}

// abandon ends a read whose caller has left.
func (t *Table) abandon(r *read, now time.Time) {
	if !r.lacksWorker && r.hasWaitedLong(now) {
		t.late.add(r, now)
	}
	r.refusal = errs.API(api.Code_UNAVAILABLE, "the client has gone")
	t.end(r, "abandoned")
}

// hasOldCode reports whether the deployment has changed since the read was placed.
func (r *read) hasOldCode(s *scheduler.State) bool {
	return s.DeploymentOf(r.Namespace) != r.version.Deployment
}

func (r *read) lateness() *api.Error {
	if r.worker != nil {
		return errs.API(api.Code_TIMEOUT, "worker %s has not finished the read after %v", r.worker.id, r.timeout)
	}
	return errs.API(api.Code_TIMEOUT, "the read has not run after %v: %s", r.timeout, r.obstacle)
}

// resultOfCode has the refusals that count in the metrics, with their labels.
var resultOfCode = map[api.Code]string{api.Code_NOT_FOUND: "not-found", api.Code_LIMIT: "refused", api.Code_TIMEOUT: "timeout"}

func (t *Table) refuse(r *read, e *api.Error) {
	r.refusal = e
	t.end(r, resultOfCode[e.Code])
}

func (t *Table) answer(r *read, outcome *api.Task) {
	r.outcome = outcome
	t.late.addAnswer(r)
	result := outcome.State
	if outcome.Error.GetKind() == kinds.ReturnedError {
		result = "error"
	}
	t.end(r, result)
}

func (t *Table) end(r *read, result string) {
	r.withdraw()
	t.setUse(r, use{})
	delete(t.open, r)
	t.ended = append(t.ended, r)
	if t.Count != nil && r.version != nil && result != "" {
		t.Count(r.version.Pattern, r.Method, result, time.Duration(r.outcome.GetTook()))
	}
}
