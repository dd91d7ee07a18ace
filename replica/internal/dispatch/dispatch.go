package dispatch

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/replica/internal/background"
	"farm/replica/internal/leases"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/reads"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/replica/internal/values"
	"farm/replica/internal/watch"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Times after which a worker counts as lost. The leader gives up a worker that was silent for
// LeaseTime, or whose connection broke and did not return within Grace. It gives up a worker after
// DeadTime if the worker's node does not answer heartbeats either. Workers send a message every
// streams.BeatTime. With hundreds of workers, LeaseTime and BeatTime are multiplied for those that
// belong to no node, and many workers that connect at once get additional time.
const (
	DeadTime  = 1500 * time.Millisecond
	LeaseTime = 3 * time.Second
	Grace     = time.Second
)

// Dispatcher does the work of the leader. It sends instructions to workers, gives up silent
// workers, fires schedules, and proposes a Tick when a delay of the state ends.
type Dispatcher struct {
	store     *store.Store
	guard     *security.Guard
	values    *values.Values
	hub       *watch.Hub
	tracer    Tracer // can be nil
	life      *background.Group
	log       *slog.Logger
	heartbeat time.Duration // time after which the others replace a silent leader

	slow  warning.SlowWatch
	Reads *reads.Table

	receivers reads.Receivers

	refused atomic.Uint64 // late reports that were refused since the process started
	// withdrawn counts the attempts that workers held when they connected, although the
	// attempts were no longer theirs.
	withdrawn atomic.Uint64

	nextDeadline      atomic.Int64    // log time of the next event in the state; 0: none
	nextSchedule      atomic.Int64    // calendar time at which the next schedule fires; 0: none
	lackedRoom        atomic.Int64    // log time at which a schedule last found the farm too full for its task
	proposedSchedules atomic.Int32    // number of proposed schedule commands without a result
	calendarMoved     atomic.Bool     // the calendar may have changed, so rewindSchedules must run
	full              atomic.Bool     // the farm refuses new work because disks are full
	loggedRevisions   map[uint64]bool // revisions of unreadable schedules that were logged; mu guards it

	mu           sync.Mutex
	sessionTable *leases.SessionTable
	pace         checkpointPace
	leadingSince time.Time      // start of this leadership
	arriving     map[string]int // number of Hellos of each worker that are handled now, or were within Grace
	handOvers    int            // running calls of WithoutFastPaths

	senders map[string]*store.Sender // of the newest stream of each worker; mu guards it
}

// Tracer names the spans of attempts. *monitor.Tracer implements it.
type Tracer interface {
	RunSpan(*scheduler.State, *record.Task) string
}

// New returns the dispatcher of a node. tracer can be nil, and a heartbeat of 0 means the default.
func New(st *store.Store, g *security.Guard, vals *values.Values, h *watch.Hub, tracer Tracer, heartbeat time.Duration, life *background.Group, log *slog.Logger) *Dispatcher {
	d := &Dispatcher{store: st, guard: g, values: vals, hub: h, tracer: tracer, life: life, log: log, heartbeat: cmp.Or(heartbeat, logtypes.DefaultHeartbeat),
		sessionTable: leases.New(leases.Times{Lease: LeaseTime, Grace: Grace, Beat: streams.BeatTime, Dead: DeadTime}), arriving: map[string]int{}}
	d.senders = map[string]*store.Sender{}
	d.Reads = reads.New(st)
	st.ReadInputs = d.Reads.Inputs
	d.sessionTable.Delays = d.delays
	d.sessionTable.WatchNodes(d.nodeSilent)
	d.sessionTable.NodeEnded = newNodeProbe(st, life).ended
	if tracer != nil {
		d.sessionTable.TraceOf = tracer.RunSpan
	}
	d.sessionTable.Pinned = st.FSM.Pinned
	return d
}

// Start starts the goroutines of the dispatcher.
func (d *Dispatcher) Start() { d.life.Run(d.run, d.followLeadership) }

// followLeadership tells the dispatcher when this node begins or ceases to lead.
func (d *Dispatcher) followLeadership(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-d.store.Log.Leadership():
			d.log.Info("the leadership has changed", "leads", c.Leader, "term", c.Term)
			d.SetLeading(c.Leader)
		}
	}
}

// Applied follows a log entry: it updates the clock of the store and the next deadlines. The apply
// path calls it, and holds the lock of the state.
func (d *Dispatcher) Applied(a store.Applied) {
	if a.State.Shift != d.store.Clock.Shift() { // Shift is the distance from log time to calendar time
		d.calendarMoved.Store(true)
	}
	d.store.Clock.FollowState(a.State)
	d.Reads.Applied(a.Effects)
	d.nextDeadline.Store(a.State.NextDeadline())
	d.nextSchedule.Store(a.State.NextSchedule())
	d.full.Store(a.State.Full() != "") // Full is the reason for refusing work, or ""
	for i, c := range a.Commands {
		if _, report := record.WithoutToken(c).(*record.Complete); report && a.Results[i].Code == record.Stale {
			d.refused.Add(1)
		}
	}
}

// LateWork returns the numbers of refused reports and of withdrawn attempts since the process
// started.
func (d *Dispatcher) LateWork() (refused, withdrawn uint64) {
	return d.refused.Load(), d.withdrawn.Load()
}

// SendEffects sends workers the instructions that follow from the effects of a log entry.
func (d *Dispatcher) SendEffects(s *scheduler.State, effects []record.Effect) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sessionTable.SendEffects(s, effects)
}

// SetLeading tells the dispatcher whether this node leads.
func (d *Dispatcher) SetLeading(leader bool) {
	d.store.FSM.View(func(s *scheduler.State) { // the state cannot change meanwhile
		d.nextDeadline.Store(s.NextDeadline())
		d.nextSchedule.Store(s.NextSchedule())
		d.calendarMoved.Store(true)
		d.full.Store(s.Full() != "")
		d.mu.Lock()
		defer d.mu.Unlock()
		d.leadingSince = time.Now()
		d.sessionTable.Lead(leader, d.leadingSince)
		d.sessionTable.Inherit(s)
		d.store.SetLeading(leader)
	})
}

const (
	tickEvery  = 50 * time.Millisecond // a delayed task can start this much too late
	clockTicks = 40                    // number of ticks after which the clock follows the state
)

// run checks deadlines, schedules and leases until ctx ends.
func (d *Dispatcher) run(ctx context.Context) {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	var ticking atomic.Bool // a proposed Tick has no result yet
	checks := leaseClock{last: time.Now()}
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if n%clockTicks == 0 {
			d.store.FSM.View(d.store.Clock.FollowState) // Applied is not called for a snapshot from another node
		}
		d.Reads.Review(time.Now())
		if !d.store.Leads() {
			checks = leaseClock{last: time.Now()}
			continue
		}
		if at := d.nextDeadline.Load(); at != 0 && at <= d.store.Clock.LogTime() && !ticking.Swap(true) {
			d.store.Propose(&record.Tick{}, func(record.Result, error) { ticking.Store(false) })
		}
		if !d.full.Load() { // the schedules catch up later
			d.runSchedules(d.store.Clock.CalendarTime())
		}
		d.reviewWorkers(&checks)
	}
}

// nodeSilent reports whether a node has not answered this leader for DeadTime. After an
// election, the silence counts from one heartbeat timeout before the election, because the
// previous leader was already silent then.
func (d *Dispatcher) nodeSilent(node string) bool {
	if node == d.store.ID {
		return false
	}
	heard := d.store.Log.LastAnswer(node)
	if begun := d.leadingSince.Add(-d.heartbeat); heard.Before(begun) {
		heard = begun
	}
	return time.Since(heard) > DeadTime
}

// Attached returns the workers that have a session.
func (d *Dispatcher) Attached() map[string]leases.Connection {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessionTable.Connections()
}

// WorkerView describes a worker and its connection.
func WorkerView(s *scheduler.State, w *record.Worker, a leases.Connection) *api.WorkerInfo {
	v := apiconv.Worker(w, a.Up, a.Isolation)
	// A working copy holds a loop's uncommitted changes. Each one needs at least one more attempt
	// to be stored, and a client that drains the worker waits until Assigned is 0.
	if w.Drain {
		v.Assigned = max(v.Assigned, uint32(s.UnstoredWorkingCopies(w)))
	}
	if a.Up {
		v.UsedMillicpus, v.UsedMemory = a.MilliCPUs, a.Memory
	}
	if x, ok := a.Link.(*session); ok {
		v.By = x.token
	}
	return v
}

// DefaultSpace returns the variable that holds the disk space for files that tasks keep by default.
func (d *Dispatcher) DefaultSpace() *atomic.Uint64 { return &d.sessionTable.DefaultSpace }
