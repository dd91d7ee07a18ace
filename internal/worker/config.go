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
	cacheDivisor         = 4
	unsettledDivisor     = 4
	workingCopiesDivisor = 2
)

// workingCopiesMachineDivisor applies to a worker with --own-memory, which limits the worker's own
// process. That process can borrow from the memory that it offers to tasks, until its working
// copies have a third of the machine's memory. workingCopiesDivisor gives the same limit to a
// worker without that flag, whose Go runtime may use two thirds of the machine's memory.
const workingCopiesMachineDivisor = 3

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
	slowSender        time.Duration // for tests: least time to wait whether a signal goes to all processes
}

// childTitle is an argument that marks children in a list of processes. The program ignores
// it.
const childTitle = "farm-context"

func setDefault[T int | int64 | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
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
	setDefault(&l.UnsettledBytes, min(DefaultUnsettledBytes, memory.PartOfLimit(unsettledDivisor)))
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

func (s Setup) offer() offer.Offer {
	return offer.Offer{CPUs: s.CPUs, Memory: s.Memory, Units: s.Resources}
}

// workingCopyLimits returns the memory for working copies. A worker that offers no memory plans
// with the memory of its machine.
func (s Setup) workingCopyLimits() attempts.WorkingCopyLimits {
	limits := attempts.WorkingCopyLimits{Offered: s.Memory, IsStated: s.LimitsMemory && s.Memory > 0, Own: memory.PartOfLimit(workingCopiesDivisor)}
	if limits.Offered == 0 {
		limits.Offered = offer.Detect().Memory
	}
	// OwnSetting names, for messages, the setting from which the limit Own comes.
	switch source := offer.Enforced().MemorySource; {
	case os.Getenv("GOMEMLIMIT") != "":
		limits.OwnSetting = "its GOMEMLIMIT"
	case source == offer.OwnSource: // --own-memory
		limits.OwnSetting = "its " + source
		if machine := offer.Detect(); s.Memory > 0 {
			limits.AllowLoan(machine.Memory/workingCopiesMachineDivisor, memoryOfProcess(machine.MemorySource))
		}
	default:
		limits.OwnSetting = memoryOfProcess(source)
	}
	return limits
}

func memoryOfProcess(source string) string { return "the memory of its process (" + source + ")" }

func (s Setup) withDefaults() (Setup, error) {
	if s.ID == "" || s.Dial == nil {
		return s, fmt.Errorf("%w: ID and Dial are required", ErrConfig)
	}
	if err := s.offer().Check(); err != nil {
		return s, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if s.Incarnation == 0 {
		s.Incarnation = uint64(time.Now().UnixNano())
	}
	setDefault(&s.Slots, runtime.NumCPU())
	setDefault(&s.MaxChildren, openfiles.ProcessesFor(s.Slots))
	s.MaxChildren = max(s.MaxChildren, s.Slots)
	if len(s.Command) == 0 {
		cmd, err := selfCommand()
		if err != nil {
			return s, fmt.Errorf("%w: %w", ErrConfig, err)
		}
		s.Command = cmd
	}
	if s.Logger == nil {
		s.Logger = slog.New(slog.DiscardHandler)
	}
	cacheBytes := max(s.Memory/memoryPerCachedByte, DefaultCacheBytes)
	setDefault(&s.Limits.CacheBytes, min(cacheBytes, memory.PartOfLimit(cacheDivisor)))
	s.Limits = s.Limits.withDefaults()
	if s.Memory > 0 {
		s.Limits.memoryCeiling = memoryCeiling(s.Memory)
	}
	if s.Parts != nil {
		s.Limits.waiterOutputBytes = maxWaiterOutput
	} else {
		s.Limits.DeltaBytes = min(s.Limits.DeltaBytes, maxDeltaWithoutParts)
		s.Limits.ValueBytes = min(s.Limits.ValueBytes, maxDeltaWithoutParts)
	}
	return s, nil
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
