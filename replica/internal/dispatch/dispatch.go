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

// Times after which the leader gives up a worker. Workers send a message every streams.BeatTime.
// With hundreds of workers, LeaseTime and BeatTime are multiplied for the workers that belong to no
// node, and many workers that connect at once get additional time.
const (
	DeadTime  = 1500 * time.Millisecond // of silence, if the worker's node does not answer heartbeats either
	LeaseTime = 3 * time.Second         // of silence
	Grace     = time.Second             // after its connection has broken
)

// never is the time of the next deadline or schedule if there is none.
const never = 0

// Dispatcher does the work of the leader. It sends instructions to workers, gives up silent
// workers, fires schedules, and proposes a Tick when a delay of the state ends.
type Dispatcher struct {
	store            *store.Store
	guard            *security.Guard
	values           *values.Values
	hub              *watch.Hub        // passes the output of tasks to the clients that watch them
	tracer           Tracer            // can be nil
	life             *background.Group // the goroutines of the node
	log              *slog.Logger
	heartbeatTimeout time.Duration // time after which the other nodes replace a silent leader

	// Reads has the running reads of deployed objects, which bypass the log.
	Reads *reads.Table

	slowWatch warning.SlowWatch // see warnIfSlow
	receivers reads.Receivers   // see firstStray

	// Counters for LateWork.
	refusedReports    atomic.Uint64 // reports of attempts that had been replaced
	withdrawnAttempts atomic.Uint64 // attempts that a connecting worker held, but that were no longer its own

	// Copies from the state, so that run need not lock the state for them.
	nextDeadline atomic.Int64 // log time of the next event in the state, or never
	nextSchedule atomic.Int64 // calendar time at which the next schedule fires, or never
	disksFull    atomic.Bool  // the farm refuses new work

	// See schedules.go.
	lackedRoomAt      atomic.Int64 // log time at which a schedule last found the farm too full for its task
	proposedSchedules atomic.Int32 // number of proposed schedule commands without a result
	calendarMoved     atomic.Bool  // the calendar may have changed, so rewindSchedules must run

	mu              sync.Mutex // guards the fields below; lock it after the state
	sessionTable    *leases.SessionTable
	checkpointPace  checkpointPace
	leadingSince    time.Time                // start of this leadership, or end of the machine's last suspension
	pendingHellos   map[string]int           // number of Hellos of each worker that are handled now, or were within Grace
	handOvers       int                      // calls of WithoutFastPaths that hold back the fast path
	senders         map[string]*store.Sender // of the newest stream of each worker
	loggedRevisions map[uint64]bool          // revisions of unreadable schedules that were logged
}

// Tracer names the spans of attempts. *monitor.Tracer implements it.
type Tracer interface {
	RunSpan(*scheduler.State, *record.Task) string
}

// New returns the dispatcher of a node. tracer can be nil, and a heartbeatTimeout of 0 means
// logtypes.DefaultHeartbeat.
func New(st *store.Store, guard *security.Guard, vals *values.Values, hub *watch.Hub, tracer Tracer, heartbeatTimeout time.Duration, life *background.Group, log *slog.Logger) *Dispatcher {
	d := &Dispatcher{
		store:            st,
		guard:            guard,
		values:           vals,
		hub:              hub,
		tracer:           tracer,
		life:             life,
		log:              log,
		heartbeatTimeout: cmp.Or(heartbeatTimeout, logtypes.DefaultHeartbeat),
		sessionTable:     leases.New(leases.Times{Lease: LeaseTime, Grace: Grace, Beat: streams.BeatTime, Dead: DeadTime}),
		pendingHellos:    map[string]int{},
		senders:          map[string]*store.Sender{},
		Reads:            reads.New(st),
	}
	st.ReadInputs = d.Reads.Inputs
	d.sessionTable.Delays = d.delaysWorker
	d.sessionTable.WatchNodes(d.isNodeSilent)
	d.sessionTable.NodeEnded = newNodeProbe(st, life).hasEnded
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
		case change := <-d.store.Log.Leadership():
			d.log.Info("the leadership has changed", "leads", change.Leader, "term", change.Term)
			d.SetLeading(change.Leader)
		}
	}
}

// Applied updates the clock of the store and the next deadlines after a log entry. Each node calls
// it while it applies the entry, and holds the lock of the state.
func (d *Dispatcher) Applied(entry store.Applied) {
	if entry.State.Shift != d.store.Clock.Shift() { // Shift is the distance from log time to calendar time
		d.calendarMoved.Store(true)
	}
	d.store.Clock.FollowState(entry.State)
	d.Reads.Applied(entry.Effects)
	d.nextDeadline.Store(entry.State.NextDeadline())
	d.nextSchedule.Store(entry.State.NextSchedule())
	d.disksFull.Store(entry.State.Full() != "") // Full is the reason for refusing work, or ""
	for i, cmd := range entry.Commands {
		_, isReport := record.WithoutToken(cmd).(*record.Complete)
		if isReport && entry.Results[i].Code == record.Stale {
			d.refusedReports.Add(1)
		}
	}
}

// LateWork returns the numbers of refused reports and of withdrawn attempts since the process
// started.
func (d *Dispatcher) LateWork() (refused, withdrawn uint64) {
	return d.refusedReports.Load(), d.withdrawnAttempts.Load()
}

// SendEffects sends workers the instructions that follow from the effects of a log entry.
func (d *Dispatcher) SendEffects(state *scheduler.State, effects []record.Effect) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sessionTable.SendEffects(state, effects)
}

// SetLeading tells the dispatcher whether this node leads.
func (d *Dispatcher) SetLeading(leader bool) {
	d.store.FSM.View(func(state *scheduler.State) { // the state cannot change meanwhile
		d.nextDeadline.Store(state.NextDeadline())
		d.nextSchedule.Store(state.NextSchedule())
		d.calendarMoved.Store(true)
		d.disksFull.Store(state.Full() != "")
		d.mu.Lock()
		defer d.mu.Unlock()
		d.leadingSince = time.Now()
		d.sessionTable.Lead(leader, d.leadingSince)
		d.sessionTable.Inherit(state)
		d.store.SetLeading(leader)
	})
}

const (
	tickEvery         = 50 * time.Millisecond // period of run; a delayed task can start this much too late
	ticksPerClockSync = 40                    // number of ticks after which the store's clock follows the state
)

// run checks deadlines, schedules and leases until ctx ends.
func (d *Dispatcher) run(ctx context.Context) {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	var tickInFlight atomic.Bool // a proposed Tick has no result yet
	checks := leaseClock{lastTick: time.Now()}
	for ticks := 1; ; ticks++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if ticks%ticksPerClockSync == 0 {
			d.store.FSM.View(d.store.Clock.FollowState) // Applied is not called for a snapshot from another node
		}
		d.Reads.Review(time.Now())
		if !d.store.Leads() {
			checks = leaseClock{lastTick: time.Now()} // the time as a follower is no delay
			continue
		}
		deadline := d.nextDeadline.Load()
		deadlineHasPassed := deadline != never && deadline <= d.store.Clock.LogTime()
		if deadlineHasPassed && tickInFlight.CompareAndSwap(false, true) {
			d.store.Propose(&record.Tick{}, func(record.Result, error) { tickInFlight.Store(false) })
		}
		if !d.disksFull.Load() { // otherwise the schedules catch up later
			d.runSchedules(d.store.Clock.CalendarTime())
		}
		d.reviewWorkers(&checks)
	}
}

// isNodeSilent reports whether a node has not answered this leader for DeadTime. After an
// election, the silence counts from one heartbeat timeout before the election, because the
// previous leader was already silent then. The caller must hold mu.
func (d *Dispatcher) isNodeSilent(node string) bool {
	if node == d.store.ID {
		return false
	}
	silentSince := d.store.Log.LastAnswer(node)
	if earliest := d.leadingSince.Add(-d.heartbeatTimeout); silentSince.Before(earliest) {
		silentSince = earliest
	}
	return time.Since(silentSince) > DeadTime
}

// Attached returns the workers that have a session.
func (d *Dispatcher) Attached() map[string]leases.Connection {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessionTable.Connections()
}

// WorkerView describes a worker and its connection.
func WorkerView(state *scheduler.State, worker *record.Worker, conn leases.Connection) *api.WorkerInfo {
	info := apiconv.Worker(worker, conn.Up, conn.Isolation)
	// A client that drains the worker waits until Assigned is 0. So count the working copies too,
	// which hold a loop's uncommitted changes: each needs at least one more attempt to be stored.
	if worker.Drain {
		info.Assigned = max(info.Assigned, uint32(state.UnstoredWorkingCopies(worker)))
	}
	if conn.Up {
		info.UsedMillicpus, info.UsedMemory = conn.MilliCPUs, conn.Memory
	}
	if sess, ok := conn.Link.(*session); ok {
		info.By = sess.token
	}
	return info
}

// DefaultSpace returns the variable that holds the disk space for files that tasks keep by default.
func (d *Dispatcher) DefaultSpace() *atomic.Uint64 { return &d.sessionTable.DefaultSpace }
