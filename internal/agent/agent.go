package agent

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/internal/work/resources/offer"
)

// Config configures an Agent. It has no defaults.
type Config struct {
	ID          string   // name of the worker, unique in the farm
	Node        string   // name of the node that runs the worker; empty if the worker is a separate process
	Incarnation uint64   // must increase with each start of the worker
	Slots       int      // attempts that run at the same time, in all executors together
	Has         []string // capabilities in addition to those of the executors, such as labels
	Host        uint64   // hash of the name of the worker's machine; 0 if unknown
	Log         *slog.Logger

	// Offers is what attempts can ask for. It must be valid.
	Offers offer.Offer

	Dial leaderstream.Dialer
	// Echo makes the leader answer heartbeats, so that the agent replaces a silent stream.
	Echo bool
	// Fatal reports whether an error of a stream makes further streams pointless. Nil means that no
	// error does.
	Fatal func(error) bool
	// LogAbsence makes the agent warn while it has no leader. Set it if Dial does not warn by
	// itself.
	LogAbsence bool
	// AwayLeases is the number of leases without a leader after which the agent gives up its
	// waiting attempts and interrupts the running ones. 0 means never.
	AwayLeases int
	// Patience is the longest time for which the farm should wait for an attempt while the worker
	// is silent, as in api.Hello. Awaited applies this limit.
	Patience time.Duration

	// Ends is the time at which draining is over at the latest. The agent takes no attempt whose
	// stated duration reaches beyond it. The context of Run must end before that time. Zero means
	// never.
	Ends time.Time

	// IsLast reports whether the agent must start no further attempt after this one. That attempt
	// has all the time that it needs, and Run returns after its end. It can be nil, and otherwise
	// Slots must be 1.
	IsLast func(*api.Assign) bool

	ReturnAfter  time.Duration   // time that an attempt waits for a slot before the agent returns it
	DrainTimeout time.Duration   // time that running attempts have when Run ends, and then uploads
	Grace        time.Duration   // time that Run waits for attempts after it has interrupted them
	Quit         <-chan struct{} // closing it ends Run without a DrainTimeout; can be nil

	// Chunks transfers large values. If it is nil, reports must not have chunks, and the agent
	// returns attempts in namespaces with large values.
	Chunks     ChunkStore
	GetChunks  transfer.Get // lets Download work without Chunks; can be nil
	ItemBytes  uint64       // greatest size of one large value of a namespace
	CacheBytes int64        // memory for namespaces; if it is full, unused ones are removed
	// WorkingCopies limits the memory for the uncommitted state of loops.
	WorkingCopies attempts.WorkingCopyLimits
}

// Agent receives attempts from the leader and passes them to its executors. Create it with New.
type Agent struct {
	cfg          Config
	executors    map[kinds.Name]Executor
	services     []Service
	interrupters []Interrupter
	attach       attempts.AttachFunc
	outbox       *leaderstream.Outbox
	goroutines   sync.WaitGroup // goroutines for which Run waits
	drainSignal  chan struct{}  // contains a token if the state changed while the agent drains
	stopping     chan struct{}  // closed when the agent begins to drain
	lastEnded    chan struct{}  // contains a token when Run can end after StartNoMore
	// uploadSignals has a channel for each queue of uploads. It contains a token if uploads wait
	// there.
	uploadSignals [attempts.Lanes]chan struct{}
	largeUpload   chan struct{} // contains a token during an upload of the large lane, also of a checkpoint
	loads         loads
	products      *productCache

	mu      sync.Mutex // guards the fields below, and the state of the executors
	tracker *attempts.Tracker

	// Slots and resources.
	bookings        *bookings
	running         int      // slots with an attempt
	runningPooled   int      // the running slots that belong to the pool of a deployment
	withheldSlots   int      // slots that executors occupy without an attempt
	resized         bool     // the leader has been told another number of slots
	awaitsResources bool     // an attempt waits for resources, although a slot is free
	reportedUse     *api.Use // as the leader knows it; nil before the first change
	useByKind       map[kinds.Name]kindUse
	bookedByKind    map[kinds.Name]attempts.BookedUse
	budget          memoryBudget
	loan            int64 // bytes that the worker's own process has borrowed from the offer

	// The session with the leader.
	connected      bool
	awaySince      time.Time // when the agent lost the leader; zero while it has one
	absence        absence
	lease          time.Duration
	patience       time.Duration // Config.Patience, after the leader has confirmed it
	maxBundleBytes int64         // size up to which the leader takes a bundle in its report
	heardAt        time.Time     // arrival of the leader's last message
	warnedAt       time.Time     // when the agent last told the leader that heartbeats get no answer
	isolation      string        // level of confinement, as last given to SetIsolation
	pageCalls      pageCalls

	// The end of the agent.
	pendingReports  int       // running attempts whose code has ended, and whose reports follow
	startsNoMore    bool      // StartNoMore has been called
	lifetimeChanged bool      // the last Hello has an outdated lifetime
	drainEnds       time.Time // when the timeout of a drain is over

	ticker         ticker
	awaitsSlowRead bool // a timer will call dispatchAfterSlowRead
}

// New returns an agent without executors. It does nothing before Run.
func New(cfg Config) *Agent {
	a := &Agent{
		cfg:          cfg,
		executors:    map[kinds.Name]Executor{},
		attach:       refuseToAttach,
		outbox:       leaderstream.NewOutbox(),
		drainSignal:  make(chan struct{}, 1),
		stopping:     make(chan struct{}),
		lastEnded:    make(chan struct{}, 1),
		largeUpload:  make(chan struct{}, 1),
		products:     newProductCache(),
		useByKind:    map[kinds.Name]kindUse{},
		bookedByKind: map[kinds.Name]attempts.BookedUse{},
	}
	for lane := range a.uploadSignals {
		a.uploadSignals[lane] = make(chan struct{}, 1)
	}
	if cfg.Chunks != nil {
		a.cfg.GetChunks = cfg.Chunks.Get
	}
	a.tracker = attempts.New(a.outbox, cfg.Slots)
	a.bookings = newBookings(cfg.Offers, cfg.Slots)
	a.tracker.Limits = cfg.WorkingCopies
	a.tracker.NoChunks = cfg.Chunks == nil
	a.absence.since = time.Now()
	a.ticker.sooner = make(chan struct{}, 1)
	return a
}

// Add adds an executor. Call it before Run. It panics if the kind already has an executor.
func (a *Agent) Add(executor Executor) {
	if a.executors[executor.Kind()] != nil {
		panic("agent: two executors for the kind " + executor.Kind())
	}
	a.executors[executor.Kind()] = executor
	capabilities := slices.Concat(a.cfg.Has, executor.Capabilities())
	slices.Sort(capabilities)
	a.cfg.Has = slices.Compact(capabilities)
	if s, ok := executor.(Service); ok {
		a.services = append(a.services, s)
	}
	if i, ok := executor.(Interrupter); ok {
		a.interrupters = append(a.interrupters, i)
	}
	if attacher, ok := executor.(Attacher); ok {
		a.attach = attacher.Attach
	}
}

// Lock takes the lock of the agent and its executors.
func (a *Agent) Lock() { a.mu.Lock() }

// Unlock releases the lock.
func (a *Agent) Unlock() { a.mu.Unlock() }

// Times of an agent.
const (
	// TickInterval is the time between two checks of the timeouts while attempts run in a farm with
	// few workers.
	TickInterval = 50 * time.Millisecond
	// settleTimeout limits the time that Run waits for the leader's answers to the last reports.
	// With these answers, the leader does not have to ask anybody about the attempts.
	settleTimeout = time.Second
	// finalSendTimeout limits the time for sending the last messages, after all attempts have
	// ended.
	finalSendTimeout = time.Second
)

// Run receives and runs attempts until ctx ends. Then it drains, gives up the attempts that still
// run, stops the services and returns nil. If a stream fails with a fatal error before, Run
// interrupts the attempts at once and returns that error. Call it only once.
func (a *Agent) Run(ctx context.Context) error {
	// The stream and the uploads must go on during the drain, which begins when ctx ends.
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer a.goroutines.Wait()
	defer cancel()
	servicesCtx, stopServices := context.WithCancel(runCtx)
	defer stopServices()
	for _, s := range a.services {
		a.goroutines.Go(func() { s.Run(servicesCtx) })
	}
	a.goroutines.Go(func() { a.runTicks(runCtx) })
	if a.cfg.Chunks != nil {
		for _, lane := range uploaders {
			a.goroutines.Go(func() { a.runUploads(runCtx, lane) })
		}
	}
	connection := leaderstream.New(a.cfg.Dial, session{Agent: a, ctx: runCtx}, a.outbox, a.cfg.Log)
	connection.Echo, connection.Fatal, connection.Failed = a.cfg.Echo, a.cfg.Fatal, a.recordFailure
	disconnected := make(chan error, 1)
	a.goroutines.Go(func() {
		err := connection.Run(runCtx)
		if leaderstream.Stopped(err) {
			// An operator has stopped the worker, and its attempts have moved, so a drain ends at
			// once.
			a.EndBy(time.Now())
		}
		disconnected <- err
	})
	select {
	case err := <-disconnected: // a fatal error, so no leader will take any further report
		a.beginDrain()
		a.dropWorkingCopies()
		a.endPatience()
		a.interrupt(LeaderLost)
		a.discardRunning()
		return err
	case <-ctx.Done():
		a.drain(a.cfg.DrainTimeout)
	case <-a.lastEnded:
		a.drain(a.cfg.DrainTimeout)
	case <-a.cfg.Quit:
		a.drain(0)
	}
	a.discardRunning()
	stopServices()
	connection.Close()
	select {
	case err := <-disconnected:
		a.cfg.Log.Debug("the last stream has ended", "error", err)
	case <-time.After(finalSendTimeout):
	}
	return nil
}

// tick gives up the attempts if the leader has been away for too long, returns attempts that have
// waited too long, and tries again to start the others.
func (a *Agent) tick(now time.Time) {
	a.mu.Lock()
	maxAway := time.Duration(a.cfg.AwayLeases) * a.lease
	if maxAway > 0 && !a.awaySince.IsZero() && now.Sub(a.awaySince) > maxAway {
		a.giveUp(LeaderLost)
	}
	a.warnUnanswered(now)
	a.warnOfAbsence(now)
	if a.isFull() || a.tracker.Draining {
		a.tracker.ReturnWaiting(now.Add(-a.cfg.ReturnAfter))
	} else if a.awaitsResources { // a slot is free, but an attempt waits for its resources
		a.tracker.ReturnWaiting(now.Add(-max(a.cfg.ReturnAfter, ResourceWait)))
	}
	a.returnLatePooled(now)
	a.enforceBudget()
	if idle := a.tracker.TakeIdleWorkingCopies(now); idle != nil {
		// The leader answers which of these working copies it has dropped.
		a.outbox.Add(func(m *api.FromWorker) { m.IdleDrafts = idle })
	}
	// Reads run on copies of namespaces, which have their own limit.
	a.tracker.EvictCopies(a.cfg.CacheBytes/readCacheDivisor, now)
	a.Dispatch()
	a.mu.Unlock()
	a.trimGarbage()
	a.products.dropUnusedSince(now.Add(-productLifetime))
	for _, s := range a.services {
		s.Tick(now)
	}
}

// Stats contains the metrics of an agent at one moment.
type Stats struct {
	Connected        bool
	Running          int    // running attempts
	Withheld         int    // slots that executors occupy without an attempt
	Waiting          int    // attempts that have not started
	Unsettled        int    // reported attempts without an answer of the leader
	Returned         uint64 // attempts that were returned since New
	Namespaces       int    // namespaces in memory
	NamespaceBytes   int64  // their estimated memory, in bytes
	HasWorkingCopies bool   // a loop has rounds here that are not stored
}

// Stats returns the current metrics. The caller must hold the lock.
func (a *Agent) Stats() Stats {
	tracker := a.tracker
	return Stats{Connected: a.connected, Running: a.running, Withheld: a.withheldSlots, Waiting: tracker.Count(attempts.Waiting),
		Unsettled: tracker.Count(attempts.Reported), Returned: tracker.Returned, Namespaces: tracker.CountNamespaces(), NamespaceBytes: tracker.MemoryBytes,
		HasWorkingCopies: tracker.HasWorkingCopies()}
}
