package gcpace

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Phase is what the process of a namespace does. Its memory limit depends on that. The numbers are
// part of the protocol of programs.
type Phase byte

// The phases.
const (
	Running Phase = 0 // the user's code runs
	Loading Phase = 1 // farm decodes variables
	Storing Phase = 2 // farm encodes variables
)

const (
	// A task that decodes less than smallStoredBytes skips the phase Loading. It skips Storing if
	// its namespace is that small, and it has allocated less than smallNewBytes.
	smallStoredBytes = 64 << 10
	smallNewBytes    = 4 << 20

	// The heap can grow by a margin before measure forces a collection. The margin depends on the
	// memory of the task, and lies between these bounds.
	minUnmeasured = 16 << 20
	maxUnmeasured = 64 << 20

	// Small steps allocate too little to start a collection, so the garbage of a large step would
	// stay for minutes.
	largeStepBytes = 16 << 20    // allocated by a large step
	tidyDelay      = time.Second // time without a large step after which the process returns its garbage
)

// WithGarbage returns how large a process that holds some bytes can grow, with its garbage, before
// its Gauge forces a collection.
func WithGarbage(held int64) int64 { return held + held/2 }

// Gauge measures the memory that a child process of a worker holds for its namespace: the encoded
// variables, their values, and the records with which the process finds changes of these values.
// The worker adds that held memory to the limit of each task, so that a large namespace does not
// count against the task.
//
// A task calls Begin, then the methods whose names begin with Before as it changes between the
// phases, and then End. At each change, the Gauge announces the held memory to the worker, and gets
// a new goal: the memory limit for the Go runtime. Use NewGauge. The Before methods accept a nil
// Gauge.
type Gauge struct {
	// announce tells the worker that a phase begins, and returns the memory limit for the Go
	// runtime.
	announce func(phase Phase, held int64) (goal int64)

	taskMemory         int64 // memory limit of the present task
	storedBytes        int64 // size of its namespace
	phase              Phase
	loadedBytes        int64             // stored bytes that the task has decoded
	goal               int64             // present memory limit of the Go runtime
	baseline           int64             // memory in use without a namespace
	measured           int64             // memory in use after the last collection by the gauge, or less
	announced          int64             // the result of Held that was last announced to the worker
	allocatedAtTaskEnd int64             // bytes that the process had allocated when its last task ended
	samples            [4]metrics.Sample // reused by read
	tidyTimer          *time.Timer       // returns the garbage of a large step after tidyDelay
	unencoded          keptChanges       // for a process that leaves its changes unencoded between tasks
}

// NewGauge returns the gauge of a process that has no namespace yet.
func NewGauge(announce func(phase Phase, held int64) (goal int64)) *Gauge {
	g := &Gauge{announce: announce, samples: [4]metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}}
	g.Zero()
	return g
}

// Zero excludes the present memory from all measurements.
func (g *Gauge) Zero() {
	usage := g.read()
	g.baseline, g.measured = usage.inUse, usage.inUse
	g.allocatedAtTaskEnd = usage.allocated
}

// reading has the metrics of the Go runtime, in bytes.
type reading struct {
	retained  int64 // taken from the system
	inUse     int64 // the part of it that has objects or garbage
	allocated int64 // since the start
}

func (g *Gauge) read() reading {
	metrics.Read(g.samples[:])
	value := func(i int) int64 { return int64(g.samples[i].Value.Uint64()) }
	total, released, free, allocated := value(0), value(1), value(2), value(3)
	retained := total - released
	return reading{retained: retained, inUse: retained - free, allocated: allocated}
}

// measure updates the measurement. An exact one needs a collection, which takes time for all
// objects. So measure collects only after the heap has grown by half, plus the margin that the
// worker tolerates beyond the memory of a task.
func (g *Gauge) measure() reading {
	usage := g.read()
	tolerated := min(minUnmeasured+g.taskMemory/32, maxUnmeasured)
	if usage.inUse <= g.baseline+WithGarbage(g.Held())+tolerated {
		g.measured = min(g.measured, usage.inUse)
		return usage
	}
	runtime.GC()
	usage = g.read()
	g.measured = usage.inUse
	return usage
}

// Held returns the last measurement, in bytes.
func (g *Gauge) Held() int64 { return max(g.measured-g.baseline, 0) }

// Begin starts a task with the given memory, in a namespace with so many stored bytes.
func (g *Gauge) Begin(memory, stored int64) {
	g.unencoded.forget = nil
	g.leavePhase(g.allocatedAtTaskEnd)
	g.taskMemory, g.storedBytes = memory, stored
	g.phase = Running
	g.loadedBytes = 0
}

// Limit sets the memory limit of the Go runtime for the task that has begun. If the goal has shrunk
// below the size of the process, Limit also returns the garbage to the system.
func (g *Gauge) Limit(goal int64) {
	shrinks := goal < g.goal
	g.setGoal(goal)
	// The worker tolerates the garbage above the new goal only until the next phase begins.
	if shrinks && g.read().retained > goal {
		debug.FreeOSMemory()
		g.enter(Running)
	}
}

func (g *Gauge) setGoal(goal int64) {
	if goal != g.goal {
		g.goal = goal
		debug.SetMemoryLimit(goal)
	}
}

// enter begins a phase: it announces the held memory to the worker, and applies the new goal.
func (g *Gauge) enter(phase Phase) {
	g.phase, g.announced = phase, g.Held()
	g.setGoal(g.announce(phase, g.announced))
}

// BeforeLoading asks the worker for the memory to decode a number of stored bytes.
func (g *Gauge) BeforeLoading(stored int) {
	if g == nil {
		return
	}
	g.loadedBytes += int64(stored)
	if g.phase != Loading && g.loadedBytes >= smallStoredBytes {
		g.unencoded.hasLoaded = true
		g.enter(Loading)
	}
}

// BeforeStoring asks the worker for the memory to encode the variables.
func (g *Gauge) BeforeStoring() {
	if g == nil || g.phase == Storing {
		return
	}
	usage := g.read()
	if g.storedBytes < smallStoredBytes && usage.allocated-g.allocatedAtTaskEnd < smallNewBytes {
		return
	}
	g.phase, g.announced = Storing, g.Held()
	g.unencoded.hasStored = true
	// Announce all memory in use, garbage included, because any of it may be new variables.
	g.setGoal(g.announce(Storing, max(usage.inUse-g.baseline, 0)))
	if g.freeIfOverGoal() { // the measurement is now exact, so announce it instead
		g.enter(Storing)
	}
}

// freeIfOverGoal returns the garbage to the system if the process exceeds its goal, and reports
// whether it did. The Go runtime would notice a lower goal only after the next large allocation.
func (g *Gauge) freeIfOverGoal() bool {
	exceeds := g.goal > 0 && g.read().retained > g.goal
	if exceeds {
		g.measureExactly()
	}
	return exceeds
}

// BeforeRunning ends the phases Loading and Storing, and announces a measurement that has grown.
func (g *Gauge) BeforeRunning() {
	if g == nil {
		return
	}
	if g.phase != Running || g.Held() > g.announced {
		g.Settle()
	}
}

// Settle measures the process, and begins the phase Running with the result.
func (g *Gauge) Settle() {
	usage := g.measure()
	g.leavePhase(usage.allocated)
	// Without this, the garbage would exceed the lower limit of the phase Running, and end the
	// process.
	if usage.retained > g.measured+HeapGoal(g.taskMemory) {
		debug.FreeOSMemory()
	}
	g.enter(Running)
	g.freeIfOverGoal()
}

// End measures the process after a task, and returns the bytes that the task has allocated.
func (g *Gauge) End() (allocated int64) {
	if g.phase == Storing { // the worker is about to take its copy of the changes
		g.freeIfOverGoal()
	}
	total := g.measure().allocated
	allocated = total - g.allocatedAtTaskEnd
	g.allocatedAtTaskEnd = total
	if allocated < largeStepBytes { // too little garbage to return
		return allocated
	}
	if g.tidyTimer == nil {
		g.tidyTimer = time.AfterFunc(tidyDelay, debug.FreeOSMemory)
	} else {
		g.tidyTimer.Reset(tidyDelay)
	}
	return allocated
}

// Tidy returns the garbage of a large namespace to the system at once. Call it after the process
// has loaded or encoded the uncommitted state of a namespace in a loop. All processes of a loop do
// that at the same time, so their garbage would add up.
func (g *Gauge) Tidy() {
	g.unencoded.hasLoaded, g.unencoded.hasStored = false, false
	if g.storedBytes < smallNewBytes && g.Held() < smallNewBytes {
		return
	}
	if g.tidyTimer != nil {
		g.tidyTimer.Stop()
	}
	debug.FreeOSMemory()
	g.measured = min(g.measured, g.read().inUse)
}
