package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/agent"
	"farm/internal/agent/leaderstream"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/resources/offer"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/timeskip"
)

// Defaults and limits of WorkerOptions.
const (
	DefaultAttemptTimeout = 10 * time.Minute // time of an attempt whose task has no Timeout
	DefaultGrace          = 5 * time.Second  // time for a handler to return after its context has ended
	DefaultDrainTimeout   = 30 * time.Second // time for running handlers when Serve ends
	MaxSlots              = 4096             // greatest number of slots of a worker
	MaxHandlers           = 512              // greatest number of handlers of a worker
	maxLabels             = 64               // greatest number of labels of a worker
	maxPatience           = 24 * time.Hour   // greatest Patience
)

// Reasons why the context of a handler ends, as context.Cause returns them. ErrCancelled and
// ErrTimeout are further reasons. At the deadline of the task, the cause matches both ErrTimeout
// and ErrLost.
var (
	// ErrStuck is the cause if the handler was silent for longer than its StuckAfter allows. Serve
	// also returns it if handlers have not returned when it ends.
	ErrStuck = errors.New("the handler is stuck")
	// ErrLost is the cause if another worker may have the attempt, because this one had no contact
	// with the farm for too long, or was stopped. If the handler then returns an error, it costs no
	// retry. A result counts only if no other attempt has started.
	ErrLost = errors.New("the farm has given the attempt to another worker")
	// ErrDraining is the cause if Serve is ending and DrainTimeout is over. If the handler then
	// returns an error, another worker repeats the attempt, and it costs no retry.
	ErrDraining = errors.New("the worker is stopping")
)

// WorkerOptions configure a worker. The zero value has the defaults. A worker serves its handlers
// in all queues.
type WorkerOptions struct {
	// Name of the worker, unique in the farm. Empty: the host's name with a random part. A new
	// worker replaces a running one with the same name, whose Serve then returns ErrConflict.
	Name string
	// Slots is the number of handlers that run at once. 0: the number of processors.
	Slots int
	// Labels describe the worker. Tasks can require them; see Task.Labels.
	Labels map[string]string
	// Timeout of an attempt whose task has none. 0: DefaultAttemptTimeout.
	Timeout time.Duration
	// Grace is how long a handler may take to return after its context has ended. 0: DefaultGrace.
	// After that, the worker reports the attempt without waiting. The handler occupies its slot
	// until it returns.
	Grace time.Duration
	// DrainTimeout is how long running handlers may continue when Serve ends. 0:
	// DefaultDrainTimeout.
	DrainTimeout time.Duration
	// Logger gets warnings, for example while the worker cannot reach the farm. If it is nil,
	// slog.Default gets only panics, and a drain with running handlers.
	Logger *slog.Logger
	// Patience lets long handlers continue while the worker cannot reach the farm: each for as long
	// as it has already run, up to this limit. The farm gives its task to another worker only after
	// its context has ended, so it also waits that long if the process dies, unless a new worker
	// takes the Name. 0: the farm waits for no handler. The greatest value is 24 hours.
	Patience time.Duration
	// CPUs and Memory, in bytes, are what the worker offers to tasks that ask for them. The worker
	// runs only as many handlers as fit into its offer, but it cannot stop one that uses more. 0:
	// it gets no such tasks.
	CPUs   int
	Memory int64
	// Resources has the units of each counted resource that the worker offers, such as {"gpu":
	// {"0", "1"}}. Attempt.Resources tells a handler which of them it may use.
	Resources map[string][]string
}

func (o *WorkerOptions) offer() offer.Offer {
	return offer.Offer{CPUs: o.CPUs, Memory: o.Memory, Units: o.Resources}
}

// fillAndCheck fills in the defaults, and returns an error if an option is invalid.
func (o *WorkerOptions) fillAndCheck() error {
	if o.Name == "" {
		o.Name = workerName()
	}
	if o.Slots == 0 {
		o.Slots = runtime.GOMAXPROCS(0)
	}
	o.Timeout = cmp.Or(o.Timeout, DefaultAttemptTimeout)
	o.Grace = cmp.Or(o.Grace, DefaultGrace)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, DefaultDrainTimeout)
	for _, d := range []time.Duration{o.Timeout, o.Grace, o.DrainTimeout} {
		if d < 0 {
			return fmt.Errorf("%w: Timeout, Grace and DrainTimeout cannot be negative, but one is %v", ErrInvalid, d)
		}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	switch {
	case !names.Name.Valid(o.Name):
		return fmt.Errorf("%w: %w", ErrInvalid, names.Name.Check("worker name", o.Name))
	case o.Slots < 1 || o.Slots > MaxSlots:
		return fmt.Errorf("%w: a worker has 1 to %d slots, not %d", ErrInvalid, MaxSlots, o.Slots)
	case o.Patience < 0 || o.Patience > maxPatience:
		return fmt.Errorf("%w: the Patience of a worker is 0 to %v, not %v", ErrInvalid, maxPatience, o.Patience)
	case len(o.Labels) > maxLabels:
		return fmt.Errorf("%w: the worker has %d labels; the limit is %d", ErrLimit, len(o.Labels), maxLabels)
	}
	for k, v := range o.Labels {
		if err := kinds.CheckLabel(k, v); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	if err := o.offer().Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// workerName returns a name that no other worker has.
func workerName() string {
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(host, ".")
	const maxHostLength, randomLength = 32, 12
	host = host[:min(len(host), maxHostLength)]
	id := NewID()
	random := id[len(id)-randomLength:]
	if name := host + "-" + random; names.Name.Valid(name) {
		return name
	}
	return "worker-" + random
}

// Serve offers the handlers of a Mux to the farm as a worker, until ctx ends.
//
//	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//	defer stop()
//	context.AfterFunc(ctx, stop) // a second signal ends the process at once
//	err := c.Serve(ctx, mux, tasks.WorkerOptions{Slots: 8})
//
// When ctx ends, the worker gives attempts that have not started back to the farm, and waits up to
// DrainTimeout for the running ones. Then it ends their contexts, and Serve returns nil. The worker
// continues when nodes fail or another node becomes the leader. After [Client.StopWorker], it ends
// the contexts at once with ErrLost, and Serve returns nil too.
//
// Handlers run concurrently. Their contexts have the values of ctx, and end when the task is
// cancelled, the time of the attempt is over, or the farm has given the attempt to another worker;
// context.Cause returns the reason. Err returns context.DeadlineExceeded at the deadline of a
// context, and otherwise context.Canceled. If a handler panics, its attempt fails. Several attempts
// can run on one goroutine, one after the other, so a handler that locks its thread must unlock it.
//
// Errors: ErrInvalid or ErrLimit for invalid options; ErrConflict if another worker has taken the
// name; ErrStuck if handlers have not returned; ErrClosed if the client was closed, which ends the
// contexts of handlers at once and gives their tasks to other workers; ErrDenied if the token does
// not permit the handlers, or becomes invalid, or if another farm has replaced this one, as after a
// restore; errors.ErrUnsupported if the farm is too old, see [Dial].
func (c *Client) Serve(ctx context.Context, m *Mux, o WorkerOptions) error {
	hasNoLogger := o.Logger == nil // without a Logger, only the serious warnings go to slog.Default
	if err := o.fillAndCheck(); err != nil {
		return fmt.Errorf("serve: %w", err)
	}
	r := newRunner(context.WithoutCancel(ctx), m, o, agent.Config{Dial: newLeaderDialer(c.conn, o.Logger).dial, Echo: true,
		Fatal: func(err error) bool { return fatalError(err) != nil }, Quit: c.conn.Context().Done(), GetChunks: c.conn.GetChunks})
	r.client = c
	if hasNoLogger {
		r.warnings = slog.Default()
	}
	if n := len(r.handlers); n == 0 || n > MaxHandlers {
		return fmt.Errorf("serve: %w: there are %d handlers; a worker has 1 to %d", ErrInvalid, n, MaxHandlers)
	}
	remove := timeskip.Add(r.id, r) // lets package taskstest move the clock of this worker
	defer remove()
	err := r.agent.Run(ctx)
	r.awaitLastFailures()
	stopped := leaderstream.Stopped(err) // Client.StopWorker has ended the worker
	if err != nil && !stopped {
		return fmt.Errorf("serve: %w", fatalError(err))
	}
	r.agent.Lock()
	stats := r.agent.Stats()
	r.agent.Unlock()
	// Withheld counts the handlers for which the worker has stopped waiting.
	if stuck := stats.Running + stats.Withheld; stuck > 0 {
		return fmt.Errorf("serve: %w: %d handlers have not returned", ErrStuck, stuck)
	}
	if ctx.Err() == nil && !stopped {
		return fmt.Errorf("serve: %w", ErrClosed)
	}
	return nil
}

// fatalError returns the error with which a worker must end after a stream has failed with err. It
// returns nil if the worker should open another stream.
func fatalError(err error) error {
	switch {
	case errors.Is(err, ErrClosed):
		return ErrClosed
	case errors.Is(err, errors.ErrUnsupported):
		return err
	case status.Code(err) == codes.Aborted: // another worker has taken the name
		return fmt.Errorf("%w: %s", ErrConflict, status.Convert(err).Message())
	case status.Code(err) == codes.InvalidArgument:
		return fmt.Errorf("%w: %s", ErrInvalid, status.Convert(err).Message())
	}
	return conn.Denial(err)
}
