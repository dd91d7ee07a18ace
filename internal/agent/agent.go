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
	loops        sync.WaitGroup // goroutines for which Run waits
	drainSignal  chan struct{}  // contains a token if the state changed while the agent drains
	stopping     chan struct{}  // closed when the agent begins to drain
	lastEnded    chan struct{}  // contains a token when Run can end after StartNoMore
	// uploadSignals has a channel for each lane. It contains a token if uploads wait there.
	uploadSignals [attempts.Lanes]chan struct{}
	largeUpload   chan struct{} // contains a token during an upload of the large lane, also of a checkpoint
	loads         loads
	products      *productCache

	mu        sync.Mutex // guards the fields below, and the state of the executors
	tracker   *attempts.Tracker
	bookings  *bookings
	blocked   bool     // an attempt waits for resources, although a slot is free
	use       *api.Use // as the leader knows it; nil before the first change
	uses      map[kinds.Name]kindUse
	booked    map[kinds.Name]attempts.BookedUse
	loan      int64  // bytes that the worker's own process has borrowed from the offer
	running   int    // slots with an attempt
	pooled    int    // the running slots that belong to the pool of a deployment
	withheld  int    // slots that executors occupy without an attempt
	held      int    // running attempts whose code has ended, and whose reports follow
	resized   bool   // the leader has been told another number of slots
	lastBegun bool   // StartNoMore has been called
	endMoved  bool   // the last Hello has an outdated lifetime
	isolation string // level of confinement, as last given to SetIsolation
	connected bool
	drainEnds time.Time // when the timeout of a drain is over
	awaySince time.Time // when the agent lost the leader; zero while it has one
	lease     time.Duration
	maxBundle int64         // size up to which the leader takes a bundle in its report
	heardAt   time.Time     // arrival of the leader's last message
	warnedAt  time.Time     // when the agent last told the leader that heartbeats get no answer
	patience  time.Duration // Config.Patience, after the leader has confirmed it
	ticker    ticker
	budget    memoryBudget
	absence   absence
	pageCalls pageCalls

	awaitsSlowRead bool // a timer will call passSlowReads
}

// New returns an agent without executors. It does nothing before Run.
func New(cfg Config) *Agent {
	g := &Agent{cfg: cfg, executors: map[kinds.Name]Executor{}, uses: map[kinds.Name]kindUse{}, outbox: leaderstream.NewOutbox(),
		drainSignal: make(chan struct{}, 1), stopping: make(chan struct{}), lastEnded: make(chan struct{}, 1), largeUpload: make(chan struct{}, 1)}
	for lane := range g.uploadSignals {
		g.uploadSignals[lane] = make(chan struct{}, 1)
	}
	if cfg.Chunks != nil {
		g.cfg.GetChunks = cfg.Chunks.Get
	}
	g.attach, g.products = refuseToAttach, newProductCache()
	g.tracker = attempts.New(g.outbox, cfg.Slots)
	g.bookings = newBookings(cfg.Offers, cfg.Slots)
	g.tracker.Limits = cfg.WorkingCopies
	g.tracker.NoChunks = cfg.Chunks == nil
	g.booked = map[kinds.Name]attempts.BookedUse{}
	g.absence.since = time.Now()
	g.ticker.sooner = make(chan struct{}, 1)
	return g
}

// Add adds an executor. Call it before Run. It panics if the kind already has an executor.
func (g *Agent) Add(e Executor) {
	if g.executors[e.Kind()] != nil {
		panic("agent: two executors for the kind " + e.Kind())
	}
	g.executors[e.Kind()] = e
	g.cfg.Has = slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.cfg.Has, e.Capabilities()))))
	if s, ok := e.(Service); ok {
		g.services = append(g.services, s)
	}
	if i, ok := e.(Interrupter); ok {
		g.interrupters = append(g.interrupters, i)
	}
	if a, ok := e.(Attacher); ok {
		g.attach = a.Attach
	}
}

// Lock takes the lock of the agent and its executors.
func (g *Agent) Lock() { g.mu.Lock() }

// Unlock releases the lock.
func (g *Agent) Unlock() { g.mu.Unlock() }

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
func (g *Agent) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer g.loops.Wait()
	defer cancel()
	serving, stopServices := context.WithCancel(inner)
	defer stopServices()
	for _, s := range g.services {
		g.loops.Go(func() { s.Run(serving) })
	}
	g.loops.Go(func() { g.runTicks(inner) })
	if g.cfg.Chunks != nil {
		for _, lane := range uploaders {
			g.loops.Go(func() { g.runUploads(inner, lane) })
		}
	}
	connection := leaderstream.New(g.cfg.Dial, session{g, inner}, g.outbox, g.cfg.Log)
	connection.Echo, connection.Fatal, connection.Failed = g.cfg.Echo, g.cfg.Fatal, g.recordFailure
	disconnected := make(chan error, 1)
	g.loops.Go(func() {
		err := connection.Run(inner)
		if leaderstream.Stopped(err) {
			// An operator has stopped the worker, and its attempts have moved, so a drain ends at
			// once.
			g.EndBy(time.Now())
		}
		disconnected <- err
	})
	select {
	case err := <-disconnected:
		g.beginDrain()
		g.dropWorkingCopies()
		g.endPatience()
		g.interrupt(LeaderLost)
		g.discardRunning()
		return err
	case <-ctx.Done():
		g.drain(g.cfg.DrainTimeout)
	case <-g.lastEnded:
		g.drain(g.cfg.DrainTimeout)
	case <-g.cfg.Quit:
		g.drain(0)
	}
	g.discardRunning()
	stopServices()
	connection.Close()
	select {
	case err := <-disconnected:
		g.cfg.Log.Debug("the last stream has ended", "error", err)
	case <-time.After(finalSendTimeout):
	}
	return nil
}

// tick gives up the attempts if the leader has been away for too long, returns attempts that have
// waited too long, and tries again to start the others.
func (g *Agent) tick(now time.Time) {
	g.mu.Lock()
	if limit := time.Duration(g.cfg.AwayLeases) * g.lease; limit > 0 && !g.awaySince.IsZero() && now.Sub(g.awaySince) > limit {
		g.giveUp(LeaderLost)
	}
	g.warnUnanswered(now)
	g.warnOfAbsence(now)
	if g.full() || g.tracker.Draining {
		g.tracker.ReturnWaiting(now.Add(-g.cfg.ReturnAfter))
	} else if g.blocked { // a slot is free, but an attempt waits for its resources
		g.tracker.ReturnWaiting(now.Add(-max(g.cfg.ReturnAfter, ResourceWait)))
	}
	g.returnPooled(now)
	g.review()
	if idle := g.tracker.TakeIdleWorkingCopies(now); idle != nil {
		// The leader answers which of these working copies it has dropped.
		g.outbox.Add(func(m *api.FromWorker) { m.IdleDrafts = idle })
	}
	// Reads run on copies of namespaces, which have their own limit.
	g.tracker.EvictCopies(g.cfg.CacheBytes/copiesPart, now)
	g.Dispatch()
	g.mu.Unlock()
	g.trim()
	g.products.dropUnusedSince(now.Add(-productLifetime))
	for _, s := range g.services {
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
func (g *Agent) Stats() Stats {
	t := g.tracker
	return Stats{Connected: g.connected, Running: g.running, Withheld: g.withheld, Waiting: t.Count(attempts.Waiting),
		Unsettled: t.Count(attempts.Reported), Returned: t.Returned, Namespaces: t.CountNamespaces(), NamespaceBytes: t.MemoryBytes,
		HasWorkingCopies: t.HasWorkingCopies()}
}
