package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/work/group"
)

// Limits of a step.
const (
	stepParallel  = 256      // submissions on their way, and separately tasks for whose results the client waits
	maxHeldBytes  = 64 << 20 // results that wait for those of earlier namespaces; beyond it, the client asks for no further ones
	cancelTime    = 5 * time.Second
	sealTime      = time.Second          // limits the report of missing parts to the farm
	cancelTimePer = 2 * time.Millisecond // adds to cancelTime for each task
)

// step is one call of View.Step. It runs one task in each namespace of a view, and gives the
// results to the caller in the order of the namespaces.
//
// A view can have thousands of namespaces. Running their tasks one by one would leave the farm
// idle, and fetching all results at once could exhaust the client's memory. So each part of the
// step passes three stages, and each stage runs ahead of the next one:
//
//	submitAll  submits the task, and often gets the result with the answer
//	collect    starts a reader, which waits for the result if it is still missing
//	deliver    passes the result to the caller, and forgets it
//
// Suppose that the task in the first namespace is slow. The results of the others then pile up in
// the client. Beyond maxHeldBytes, collect starts no further reader until the caller has caught up.
// The submissions continue meanwhile.
type step struct {
	c        *Client
	task     Task
	options  StepOptions
	mayExist bool        // an earlier call can have submitted its tasks
	all      []*stepPart // one for each namespace of the view
	parts    []*stepPart // the same, without those that StepOptions.Resume leaves out

	isRecorded bool     // the farm has a record of the step, or is asked for one
	isRepeated bool     // parts have succeeded in an earlier call, and have left no receipts
	opening    *opening // nil unless the parts are sent before the farm has confirmed the record
	notices    []string
	times      partTimes

	roomTurn chan struct{} // has a token while a refused submission tries again
	isPaced  bool          // the tasks have deadlines, so only a few are submitted at a time
	isSlow   atomic.Bool   // a submission has waited in vain for credit, so later ones do not wait

	mu      sync.Mutex
	drained sync.Cond // wakes awaitCaller when held changes
	held    int       // bytes of the results that the caller has not received
	ended   int       // parts that StepOptions.Progress has counted
}

// stepPart is the part of a step in one namespace.
type stepPart struct {
	namespace, id string
	reader        func() // waits for its result
	// True from the start of a run until the first of startReader and endSubmission.
	handover     atomic.Bool
	read         chan struct{} // closed when its reader has ended
	mayBeLive    atomic.Bool   // the farm may have its task, unfinished
	ranAt        int64         // when an earlier call has run its task with success, or 0
	earlierOrder uint64        // Info.Order of that task, if the step has no record
	sentNothing  bool          // as in Info; deliver sets it

	// These fields need no lock. The submission uses them first, then the reader until it closes
	// read, and then the goroutine that has called collect.
	outcome partOutcome
	decided bool // info and err are its result, and not just the end of a context
	info    *Info
	err     error
}

// startReader lets a reader run after the submission. Most submissions wait for their result, so a
// second goroutine would only wait for the first. Therefore the reader takes over the goroutine of
// the submission, unless that has ended. A part of a loop has no submission.
func (p *stepPart) startReader(reader func()) {
	p.reader = reader
	if isSubmitting := p.handover.Swap(false); !isSubmitting {
		go reader()
	}
}

// endSubmission runs the reader, if startReader has come first.
func (p *stepPart) endSubmission() {
	if hasReader := !p.handover.Swap(false); hasReader {
		p.reader()
	}
}

// partOutcome is the client's knowledge of whether the step has changed a namespace. A user who is
// wrongly told "unchanged" would apply the part twice. So a part counts as unknown once its
// submission may have reached the farm, until the client learns how the task has ended.
type partOutcome int

const (
	partUnchanged partOutcome = iota
	partUnknown
	partChanged
)

func newStep(v *View, t Task, o StepOptions) (*step, error) {
	s := &step{c: v.c, task: t, options: o, roomTurn: make(chan struct{}, 1)}
	s.task.ID = cmp.Or(t.ID, newStepID())
	s.mayExist = t.ID != ""
	s.drained.L = &s.mu
	resumed := map[string]bool{}
	if o.Resume != nil {
		for _, name := range o.Resume.names {
			resumed[name] = true
		}
	}
	for i, name := range v.names {
		p := &stepPart{namespace: name, id: group.TaskID(s.task.ID, i)}
		s.all = append(s.all, p)
		if o.Resume != nil && !resumed[name] {
			p.outcome = partChanged // Resume leaves it out, so an earlier call must have changed it
			continue
		}
		s.parts = append(s.parts, p)
	}
	if len(s.parts) < len(resumed) {
		return nil, fmt.Errorf("%w: --resume (Resume) names a namespace outside the step", ErrInvalid)
	}
	return s, nil
}

// run submits the tasks, and delivers a result or an error for each part. If ctx ends first, the
// submitted tasks continue in the farm, unless StepOptions.Cancel is set.
func (s *step) run(ctx context.Context) {
	s.progress(0, Messages{})
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, p := range s.parts {
		p.handover.Store(true)
	}
	go s.submitAll(work, stop)
	undelivered := s.collect(s.parts, func(p *stepPart) {
		if !p.decided && p.err == nil { // the submission has not brought the result
			info, err := s.c.Wait(work, p.id)
			s.recordAnswer(work, p, info, err)
			stopIfUnavailable(stop, err)
		}
	})
	if len(undelivered) > 0 && s.options.Cancel && ctx.Err() != nil {
		undelivered = s.cancel(ctx, undelivered)
	}
	for _, p := range undelivered {
		s.deliver(p)
	}
}

// stopIfUnavailable ends a step whose farm does not answer. Each further call would wait for the
// whole timeout again.
func stopIfUnavailable(stop context.CancelCauseFunc, err error) {
	if errors.Is(err, ErrUnavailable) {
		stop(ErrUnavailable)
	}
}

// readers returns the number of tasks for which the client waits at once.
func (s *step) readers() int {
	if s.task.expiresEarly() { // a result could expire before its turn
		return MaxView
	}
	return stepParallel
}

// collect fetches the results of several parts at once with a callback, and delivers them in order.
// It stops delivering at the first undecided part, and returns that part and all later ones. If the
// user interrupts a step in a, b and c while only b still runs, collect delivers a and returns b
// and c.
func (s *step) collect(parts []*stepPart, read func(*stepPart)) (undelivered []*stepPart) {
	for _, p := range parts {
		p.read = make(chan struct{})
	}
	go func() {
		turns := make(chan struct{}, s.readers())
		for _, p := range parts {
			s.awaitCaller()
			turns <- struct{}{}
			p.startReader(func() {
				read(p)
				s.hold(p.info.size())
				close(p.read)
				<-turns
			})
		}
	}()
	for _, p := range parts {
		<-p.read
		size := p.info.size()
		if p.decided && len(undelivered) == 0 {
			s.deliver(p)
		} else {
			undelivered = append(undelivered, p)
		}
		s.hold(-size)
	}
	return undelivered
}

// awaitCaller waits while the undelivered results exceed maxHeldBytes. This cannot deadlock:
// readers start in order, so the result that the caller needs next already has its reader.
func (s *step) awaitCaller() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.held > maxHeldBytes {
		s.drained.Wait()
	}
}

func (s *step) hold(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held += bytes
	s.drained.Signal()
}

// size returns the bytes of the result and the output. i can be nil.
func (i *Info) size() int {
	if i == nil {
		return 0
	}
	n := len(i.Value) + len(i.encoded) + len(i.exact) + len(i.Shown) + len(i.Stdout) + len(i.Stderr)
	for _, r := range i.Results {
		n += len(r)
	}
	return n
}

// recordAnswer stores the result of submitting or awaiting the task of a part. If the call has only
// ended because ctx has, the task may still run, and the part stays undecided. In a step that the
// user has named, even a task that this call has not sent can exist from an earlier call, so its
// outcome is unknown.
func (s *step) recordAnswer(ctx context.Context, p *stepPart, info *Info, err error) {
	p.info, p.err = info, err
	switch {
	case info == nil && ctx.Err() != nil:
		if s.mayExist {
			p.outcome = partUnknown
		}
		return
	case info == nil: // an error without a task leaves the outcome as it is
	case info.State == Succeeded:
		p.outcome = partChanged
	case info.State.Final():
		p.outcome = partUnchanged
	}
	p.decided = true
	p.mayBeLive.Store(false)
	s.progress(1, Messages{})
}

func (s *step) progress(ended int, messages Messages) {
	if s.options.Progress == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended += ended
	s.options.Progress(s.ended, len(s.parts), messages.Due, len(messages.Failed))
}

func (s *step) deliver(p *stepPart) {
	p.confirmSkip()
	s.times.add(p.info, s.task.Delay)
	p.sentNothing = p.info != nil && p.info.sentNothing
	if s.options.Result != nil {
		s.options.Result(p.namespace, p.info, p.err)
	}
	p.info = nil
}

// cancel cancels the tasks of the undecided parts after ctx has ended. A running task can succeed
// in spite of that, so cancel then waits a limited time for the end of each task. It delivers and
// returns parts as collect does.
//
// A task that the farm does not know has changed nothing. With a short Keep, however, it may have
// succeeded and expired, so its outcome stays unknown.
func (s *step) cancel(ctx context.Context, parts []*stepPart) (undelivered []*stepPart) {
	late, done := context.WithTimeout(context.WithoutCancel(ctx), cancelTime+time.Duration(len(parts))*cancelTimePer)
	defer done()
	s.tellOfInterruption(late)
	var calls errgroup.Group
	calls.SetLimit(stepParallel)
	for _, p := range slices.Backward(parts) { // in the other order, later tasks would take the freed slots
		// A part that was never submitted needs no cancellation.
		p.decided = p.decided || p.outcome == partUnchanged
		if p.decided {
			continue
		}
		calls.Go(func() error {
			if _, err := s.c.Cancel(late, p.id); errors.Is(err, ErrNotFound) && !s.task.expiresEarly() {
				p.outcome, p.decided = partUnchanged, true
			}
			return nil
		})
	}
	_ = calls.Wait() // its functions return no errors
	return s.collect(parts, func(p *stepPart) {
		if p.decided {
			return
		}
		if info, err := s.c.Wait(late, p.id); info != nil {
			s.recordAnswer(late, p, info, err)
		}
	})
}

// report returns the report of a step that has run, and a *ViewError if parts have failed.
func (s *step) report() (*StepReport, error) {
	var names [partChanged + 1][]string
	var failed []*NamespaceError
	for _, p := range s.all {
		names[p.outcome] = append(names[p.outcome], p.namespace)
		if p.err != nil {
			failed = append(failed, &NamespaceError{p.namespace, p.err})
		}
	}
	r := &StepReport{ID: s.task.ID, Changed: names[partChanged], Unchanged: names[partUnchanged], Unknown: names[partUnknown], Notices: s.notices}
	if len(failed) > 0 {
		return r, &ViewError{failed, len(s.all)}
	}
	return r, nil
}
