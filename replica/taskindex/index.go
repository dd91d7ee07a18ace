// Package taskindex searches, counts and summarises the tasks of a node's state. The index is in
// memory and is not replicated. It never changes the state and never reads a clock. It is not meant
// for users.
//
// Finished tasks are on disk and do not change. The index observes the scheduler, and keeps a small
// row for each of them in a table. Tasks with the same scope, state and cause share a class, which
// counts them. A scope has the facts that decide who may see a task, such as its token, namespace
// and queue. So a query checks its token once for each class.
//
// Unfinished tasks are in memory, and one command can change the reason why all of them wait. The
// index does not follow them. A query that needs them takes a census, a snapshot of them all, which
// later queries share.
//
// A task is retrying after a failed attempt, and parked after its final failure. Its hearing says
// whether a client has learned of that failure. An answer is a failure that is the result for which
// a caller has waited, and does not count as a problem.
//
// Log entries wait while anybody reads the state, so all work is divided into short steps: see
// reader.step. These steps have nothing to do with State.Step, or with the steps of loops.
package taskindex

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Index is the index of one node. It is safe for concurrent use.
type Index struct {
	view     func(func(*scheduler.State))
	maxNamed int           // limit of the classes that name namespaces: maxNamedClasses, except in tests
	replaced chan struct{} // signalled when data belongs to a new state, and needs Build
	recount  chan int64    // asks Run for a new census, at the given log time

	// The lock of the state guards data. A reader of the state must hold mu as well. It locks mu
	// first, so that a log entry waits for at most one step.
	mu   sync.Mutex
	data *contents

	counting sync.Mutex // held while a census is taken; lock it before mu
}

// contents is the index of one State. An installed snapshot replaces both.
type contents struct {
	state    *scheduler.State
	complete bool // the table also has the tasks that ended before the observation began
	table    table
	classes  classes
	maxNamed int                     // see Index.maxNamed
	jobBytes map[propertyHash]uint64 // size of the finished tasks of each job, by the hash of its ID
	attempts attemptLog              // recently ended attempts
	activity activity                // recent ends of tasks, by queue
	calls    callLog                 // recent calls of deployed methods
	census   atomic.Pointer[census]
}

// New returns an empty index. The function view must call its argument with the state while no
// entry is applied, or not at all if the node has stopped.
func New(view func(func(*scheduler.State))) *Index {
	return &Index{view: view, maxNamed: maxNamedClasses, replaced: make(chan struct{}, 1), recount: make(chan int64, 1)}
}

// Applied must be called after each log entry, while nobody else uses the state.
func (ix *Index) Applied(s *scheduler.State) {
	d := ix.contentsFor(s)
	d.logEndedAttempts()
	if c := d.census.Load(); c != nil && s.Clock-c.takenAt > censusKept {
		d.census.Store(nil)
	}
}

// contentsFor returns the contents for a state. It begins to observe a state that is new.
func (ix *Index) contentsFor(s *scheduler.State) *contents {
	if ix.data == nil || ix.data.state != s {
		neverHadTask := s.Order == 0
		ix.data = &contents{state: s, maxNamed: ix.maxNamed, jobBytes: map[propertyHash]uint64{}, complete: neverHadTask}
		ix.data.attempts.completeAfter = s.Clock
		s.Observe(ix.data)
		select {
		case ix.replaced <- struct{}{}:
		default:
		}
	}
	return ix.data
}

// Retained implements retention.Observer. It ignores a task that is in the table already.
func (d *contents) Retained(t *record.Task) {
	c := d.insert(t)
	if c == nil {
		return
	}
	d.countCall(t)
	switch {
	case t.State == record.Succeeded:
		d.activity.add(t.Finished, &c.scope, seriesSucceeded)
	case t.State == record.Failed && !c.answered && !c.skipped:
		d.activity.add(t.Finished, &c.scope, seriesFailed)
	}
}

// insert adds a finished task to the table. It returns its class, or nil if it has added nothing.
func (d *contents) insert(t *record.Task) *class {
	if t.Outdated() { // a change planned for an old version of its namespace, which another task repeats
		return nil
	}
	var buffer [maxHashes]propertyHash
	traits := traitsOf(t, record.WaitReason{})
	traits.caveat = d.caveatOf(t)
	hashes := appendHashes(buffer[:0], t, traits.cause)
	c, namespaces := d.classify(&traits)
	size := rowSize(0)
	if t.Job != "" {
		size = sizeOf(t.StoredBytes())
	}
	if !d.table.insert(position{finished: t.Finished, id: t.ID}, c.id, size, hashes, namespaces) {
		d.classes.remove(c.id)
		return nil
	}
	if size > 0 {
		d.countBytes(hashes[0], size.bytes()) // the first hash of a job's task is that of the job
	}
	return c
}

// Removed implements retention.Observer.
func (d *contents) Removed(id string, finished int64) {
	removed, job, found := d.table.remove(position{finished: finished, id: id})
	if !found {
		return
	}
	d.classes.remove(removed.class)
	if removed.size > 0 {
		d.countBytes(job, -removed.size.bytes())
	}
}

// Run calls Build at once and after each installed snapshot, and renews a census that queries
// still use, until the context ends.
func (ix *Index) Run(ctx context.Context) {
	for {
		ix.Build(ctx)
		select {
		case <-ctx.Done():
			return
		case <-ix.replaced:
		case now := <-ix.recount:
			ix.newReader(ctx, nil, now).renewCensus()
		}
	}
}

// Build adds the tasks that ended before the index began to observe the state. It returns early if
// the context ends or the state is replaced.
func (ix *Index) Build(ctx context.Context) {
	r := ix.newReader(ctx, nil, 0)
	if !r.indexing {
		return
	}
	// The scheduler keeps each finished task in one of three places: its list, a retention class,
	// or the set of tasks that something still needs. Tasks move only in this order, so none is
	// missed.
	var ids []string
	for below := uint64(math.MaxUint64); below > 0 && r.err == nil; {
		r.step(func(s *scheduler.State) { ids, below = s.ListedBefore(below) })
		r.load(ids)
	}
	for from := ""; r.err == nil; {
		r.step(func(s *scheduler.State) { ids, from = s.ClassEntriesFrom(from, r.now) })
		r.load(ids)
		if from == "" {
			break
		}
	}
	r.step(func(s *scheduler.State) { ids = s.KeptIDs() })
	slices.Sort(ids) // the order on disk
	r.load(ids)
	r.step(func(*scheduler.State) { r.data.complete = true })
}

// load adds finished tasks to the table.
func (r *reader) load(ids []string) {
	for len(ids) > 0 && r.err == nil {
		r.step(func(s *scheduler.State) {
			for work := 0; work < stepWork && len(ids) > 0; ids = ids[1:] {
				t := s.Task(ids[0])
				work += recordWork(t)
				if t != nil && t.State.Final() {
					r.data.Retained(t)
				}
			}
		})
	}
}

// Answer answers a call of SearchTasks, GetOverview, ListAttempts, GetActivity or CountCalls with
// the tasks that the token sees; a nil token sees all. now is the log time, or 0 if only the state
// knows it.
func (ix *Index) Answer(ctx context.Context, call *api.Call, token *record.Token, now int64) *api.Reply {
	r := ix.newReader(ctx, token, now)
	var reply *api.Reply
	switch {
	case r.err != nil: // answered below
	case call.GetSearchTasks() != nil:
		reply = r.search(call.GetSearchTasks())
	case call.GetGetActivity() != nil:
		reply = r.namespaceActivity(call.GetGetActivity())
	case call.GetCountCalls() != nil:
		reply = r.countCalls(call.GetCountCalls().GetPattern())
	case call.GetListAttempts() != nil:
		reply = r.listAttempts(call.GetListAttempts())
	default:
		reply = &api.Reply{Result: &api.Reply_Overview{Overview: r.overview()}}
	}
	if r.err != nil {
		return apiconv.ErrorReply(api.Code_UNAVAILABLE, "%v", r.err)
	}
	return reply
}

// OverviewOfProblems is like Answer for GetOverview, but can leave out the tasks that wait for
// their start time. They are no problem, and the leader searches for problems every few seconds.
func (ix *Index) OverviewOfProblems(ctx context.Context, token *record.Token, now int64) (*api.Overview, error) {
	r := ix.newReader(ctx, token, now)
	if r.err != nil {
		return nil, r.err
	}
	r.skipsTimers = true
	overview := r.overview()
	return overview, r.err
}

// Limits of one step. The unit of work is the time for one row of the table.
const (
	stepWork  = 1 << 16 // units of work
	stepTasks = 2048    // unfinished tasks, classes or attempts
)

// missingTaskWork is the work that a search counts for a row whose task is not in the state.
const missingTaskWork = 1

// recordWork returns the work of reading a task from the disk. t can be nil.
func recordWork(t *record.Task) int {
	const lookup, bytesPerRow = 512, 16
	if t == nil {
		return lookup
	}
	size := t.BodyBytes() + len(t.Outcome)
	for _, earlier := range t.Earlier {
		size += len(earlier.Outcome)
	}
	return lookup + size/bytesPerRow
}

var errInterrupted = errors.New("the node is stopping, or has installed a snapshot")

// reader reads one state and its index in steps. After an error it skips all steps.
type reader struct {
	ctx      context.Context
	index    *Index
	data     *contents     // for use inside of steps
	token    *record.Token // nil sees all tasks
	now      int64         // log time
	shift    int64         // nanoseconds from log time to calendar time
	indexing bool          // Build has not finished, so old tasks can be missing
	err      error

	skipsTimers bool // the census may lack the tasks that wait for the time of their first attempt
}

func (ix *Index) newReader(ctx context.Context, token *record.Token, now int64) *reader {
	r := &reader{ctx: ctx, index: ix, token: token}
	r.step(func(s *scheduler.State) {
		r.now = max(now, s.Clock)
		r.shift = s.Shift
		r.indexing = !r.data.complete
	})
	return r
}

// step calls fn while the state and the index do not change. It sets r.err instead if the context
// has ended, the node has stopped, or a snapshot has replaced the state.
func (r *reader) step(fn func(*scheduler.State)) {
	if r.err != nil {
		return
	}
	r.index.mu.Lock()
	defer r.index.mu.Unlock()
	r.err = errInterrupted // stays unless the step runs
	r.index.view(func(s *scheduler.State) {
		d := r.index.contentsFor(s)
		isSameState := r.data == nil || r.data == d
		if r.ctx.Err() == nil && isSameState {
			r.data, r.err = d, nil
			fn(s)
		}
	})
}

func (r *reader) sees(scope *record.Scope) bool { return r.token == nil || r.token.Sees(*scope) }

// eachInSteps calls fn for each element of a list of the index, which can change between steps.
func eachInSteps[T any](r *reader, list *[]T, fn func(*T)) {
	for i, more := 0, true; more && r.err == nil; {
		r.step(func(*scheduler.State) {
			for end := min(i+stepTasks, len(*list)); i < end; i++ {
				fn(&(*list)[i])
			}
			more = i < len(*list)
		})
	}
}
