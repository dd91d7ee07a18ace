package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/agent/leaderstream"
	"farm/internal/base/memory"
	"farm/internal/base/process/openfiles"
	"farm/internal/namespace"
	"farm/internal/work/resources/offer"
)

// Defaults of the fields of Limits.
const (
	DefaultMemoryBytes    = 1 << 30
	DefaultStackBytes     = 64 << 20
	DefaultTimeout        = 10 * time.Minute
	DefaultOutputBytes    = 64 << 10
	DefaultGrace          = 500 * time.Millisecond
	DefaultReturnAfter    = 100 * time.Millisecond
	DefaultDrainTimeout   = 10 * time.Second
	DefaultCacheBytes     = 256 << 20
	DefaultUnsettledBytes = 512 << 20
	DefaultRecycleBytes   = 256 << 20
	DefaultStartTimeout   = 30 * time.Second
)

// On a worker with much memory, the default of Limits.CacheBytes is that memory divided by
// memoryPerCachedByte. A warm namespace has its items in the worker, and its items and values in a
// child, and garbage can double all three.
const memoryPerCachedByte = 6

// Each of these numbers is a divisor of the Go runtime's memory limit. The results are the greatest
// defaults of Limits.CacheBytes and Limits.UnsettledBytes, and the memory for working copies in the
// worker's own process.
const (
	cachePart         = 4
	unsettledPart     = 4
	workingCopiesPart = 2
)

// workingCopiesPartOfMachine limits the memory that a worker with --own-memory borrows from its
// offer for working copies. The working copies in its own process can take a third of the machine's
// memory. workingCopiesPart gives the same limit to a worker without that flag.
const workingCopiesPartOfMachine = 3

// Limits limits the resources of attempts. A field that is zero has its default value.
type Limits struct {
	// MemoryBytes is the memory of a child process while it runs a task that does not ask for
	// memory, in bytes. The child gets more for its namespace, and a little for the threads of each
	// processor.
	MemoryBytes  int64
	StackBytes   int           // stack of one goroutine in a child, in bytes
	Timeout      time.Duration // running time of an attempt without its own timeout
	OutputBytes  int           // bytes of standard output that are kept with a task, and the same of standard error
	Grace        time.Duration // time between the request to stop an attempt and the death of its child
	ReturnAfter  time.Duration // time that an attempt waits for a slot before the worker returns it
	DrainTimeout time.Duration // time that running attempts and the stores of loops have after the end of Run's context
	CacheBytes   int64         // memory for namespaces, in bytes; if it is full, unused ones are removed; the default grows with Setup.Memory
	RecycleBytes int64         // a child that holds more beside its namespace is replaced, in bytes
	StartTimeout time.Duration // time that a child has to start
	Patience     time.Duration // longest wait of the farm for an attempt while the worker is silent; 0: five minutes

	ValueBytes int   // bytes of one value, or of several values that share memory
	DeltaBytes int64 // bytes that one attempt can change in its namespace
	// UnsettledBytes is the memory for large responses of children, in bytes. A response
	// uses it until the leader has answered the attempt's report. Further large responses
	// wait in their children.
	UnsettledBytes int64

	waiterOutputBytes int           // like OutputBytes, for clients that wait for the task
	memoryCeiling     int64         // no memory limit of a child exceeds it; 0 if no memory is offered
	slowSender        time.Duration // least wait for a signal to all processes; for tests
}

// childTitle is an argument that marks children in a list of processes. The program ignores
// it.
const childTitle = "farm-context"

func setDefault[T int | int64 | time.Duration](p *T, d T) {
	if *p <= 0 {
		*p = d
	}
}

func (l Limits) withDefaults() Limits {
	setDefault(&l.MemoryBytes, DefaultMemoryBytes)
	setDefault(&l.StackBytes, DefaultStackBytes)
	setDefault(&l.Timeout, DefaultTimeout)
	setDefault(&l.OutputBytes, DefaultOutputBytes)
	setDefault(&l.Grace, DefaultGrace)
	setDefault(&l.ReturnAfter, DefaultReturnAfter)
	setDefault(&l.DrainTimeout, DefaultDrainTimeout)
	setDefault(&l.CacheBytes, DefaultCacheBytes)
	setDefault(&l.RecycleBytes, DefaultRecycleBytes)
	setDefault(&l.StartTimeout, DefaultStartTimeout)
	setDefault(&l.ValueBytes, namespace.DefaultMaxValue)
	setDefault(&l.DeltaBytes, namespace.DefaultMaxDelta)
	setDefault(&l.UnsettledBytes, min(DefaultUnsettledBytes, memory.PartOfLimit(unsettledPart)))
	l.ValueBytes = min(l.ValueBytes, namespace.MaxValueBytes)
	l.DeltaBytes = min(l.DeltaBytes, namespace.MaxDeltaBytes)
	return l
}

// Setup configures a Worker. ID and Dial are required.
type Setup struct {
	ID   string // name of the worker, unique in the cluster
	Node string // name of the node that runs the worker; empty if the worker is a separate process
	// Incarnation must increase with each start of the worker. Default: the current time.
	Incarnation uint64
	Slots       int      // attempts that run at the same time; default: the number of CPUs
	Has         []string // labels and other properties that tasks can require, sorted, as in api.Hello
	Dial        leaderstream.Dialer
	// CPUs, Memory in bytes, and the units of counted Resources are what the worker offers to tasks
	// that ask for them. Default: nothing.
	CPUs      int
	Memory    int64
	Resources map[string][]string
	// LimitsMemory means that the operator has stated Memory. The worker then refuses a namespace
	// that does not fit into it. Without a Node, the worker also keeps the garbage of this process
	// within that memory.
	LimitsMemory bool
	// Fatal is for a worker outside the nodes. It reports whether an error of Dial or of a stream
	// makes further streams pointless, and Run then returns that error. Such a worker also leaves a
	// leader that is silent.
	Fatal func(error) bool
	// Parts transfers large values to and from the cluster. Without it, an attempt can
	// change at most 1 MiB, and the worker returns attempts in namespaces with large
	// values.
	Parts Parts
	// MaxChildren is the maximum number of child processes. Each one uses 20 to 30 MB. The default
	// is 4 per slot, and at least 16. If it is lower than Slots, Slots applies. The large working
	// copies of loops can have further processes.
	MaxChildren int
	// Command is the command that starts a child, with an absolute path. Default: this
	// executable. Its main function must call Child first, and it must be the same build as
	// the worker.
	Command []string
	Allow   Allowance // programs and commands; the caller must not allow commands in an open farm
	Limits  Limits
	Logger  *slog.Logger // default: no log
}

// ErrConfig is wrapped by the errors of New that report an invalid Setup.
var ErrConfig = errors.New("worker: invalid configuration")

func (c Setup) offer() offer.Offer {
	return offer.Offer{CPUs: c.CPUs, Memory: c.Memory, Units: c.Resources}
}

// workingCopyLimits returns the memory for working copies. A worker that offers no memory plans
// with the memory of its machine.
func (c Setup) workingCopyLimits() attempts.WorkingCopyLimits {
	l := attempts.WorkingCopyLimits{Offered: c.Memory, IsStated: c.LimitsMemory && c.Memory > 0, Own: memory.PartOfLimit(workingCopiesPart)}
	if l.Offered == 0 {
		l.Offered = offer.Detect().Memory
	}
	switch source := offer.Enforced().MemorySource; {
	case os.Getenv("GOMEMLIMIT") != "":
		l.OwnSetting = "its GOMEMLIMIT"
	case source == offer.OwnSource:
		l.OwnSetting = "its " + source
		if machine := offer.Detect(); c.Memory > 0 {
			l.AllowLoan(machine.Memory/workingCopiesPartOfMachine, memoryOfProcess(machine.MemorySource))
		}
	default:
		l.OwnSetting = memoryOfProcess(source)
	}
	return l
}

func memoryOfProcess(source string) string { return "the memory of its process (" + source + ")" }

func (c Setup) withDefaults() (Setup, error) {
	if c.ID == "" || c.Dial == nil {
		return c, fmt.Errorf("%w: ID and Dial are required", ErrConfig)
	}
	if err := c.offer().Check(); err != nil {
		return c, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if c.Incarnation == 0 {
		c.Incarnation = uint64(time.Now().UnixNano())
	}
	setDefault(&c.Slots, runtime.NumCPU())
	setDefault(&c.MaxChildren, openfiles.ProcessesFor(c.Slots))
	c.MaxChildren = max(c.MaxChildren, c.Slots)
	if len(c.Command) == 0 {
		cmd, err := selfCommand()
		if err != nil {
			return c, fmt.Errorf("%w: %w", ErrConfig, err)
		}
		c.Command = cmd
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	cacheBytes := max(c.Memory/memoryPerCachedByte, DefaultCacheBytes)
	setDefault(&c.Limits.CacheBytes, min(cacheBytes, memory.PartOfLimit(cachePart)))
	c.Limits = c.Limits.withDefaults()
	if c.Memory > 0 {
		c.Limits.memoryCeiling = memoryCeiling(c.Memory)
	}
	if c.Parts != nil {
		c.Limits.waiterOutputBytes = maxWaiterOutput
	}
	if c.Parts == nil {
		c.Limits.DeltaBytes = min(c.Limits.DeltaBytes, maxPlainDelta)
		c.Limits.ValueBytes = min(c.Limits.ValueBytes, maxPlainDelta)
	}
	return c, nil
}

// Stats contains the metrics of a worker at one moment.
type Stats struct {
	Connected        bool
	Running          int   // running attempts
	Waiting          int   // attempts that have not started
	Unsettled        int   // reported attempts without an answer of the leader
	Namespaces       int   // namespaces in memory
	NamespaceBytes   int64 // their estimated memory, in bytes
	HasWorkingCopies bool  // a loop has rounds here that are not stored
	Children         int   // child processes
	IdleChildren     int   // child processes without an attempt
	// Isolation is the level of the children's confinement: "full", or the measures that
	// the system lacks, such as "no landlock, no seccomp". It is empty before the first
	// child has started.
	Isolation string

	// Counters since New.
	Succeeded, Failed, Returned uint64
	Started, Died               uint64 // child processes
	// Attempts by the way in which their namespace came into the child: it was already
	// there, it needed only a delta, or it was loaded completely.
	Kept, Updated, Restored uint64
}
