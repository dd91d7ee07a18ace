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
	"farm/internal/work/warning"
)

// Limits of a step.
const (
	stepParallel      = 256                  // submissions on their way, and separately tasks for whose results the client waits
	maxHeldBytes      = 64 << 20             // results that wait for those of earlier namespaces; beyond it, the client asks for no further ones
	cancelTime        = 5 * time.Second      // limits the cancellation after the context has ended
	sealTime          = time.Second          // limits the report of missing parts to the farm
	cancelTimePerTask = 2 * time.Millisecond // adds to cancelTime for each task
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

	roomTurn       chan struct{} // has a token while a refused submission tries again
	isPaced        bool          // the tasks have deadlines, so only a few are submitted at a time
	creditTimedOut atomic.Bool   // a submission has waited in vain for credit, so later ones do not wait

	mu        sync.Mutex
	drained   sync.Cond // wakes awaitCaller when heldBytes changes
	heldBytes int       // bytes of the results that the caller has not received
	ended     int       // parts that StepOptions.Progress has counted
}

// stepPart is the part of a step in one namespace.
type stepPart struct {
	namespace, id string
	reader        func() // waits for its result
	// handover is true from the start of step.run until startReader or endSubmission is called. It
	// tells each of them whether the other has come first.
	handover     atomic.Bool
	readerDone   chan struct{} // closed when its reader has ended
	mayBeLive    atomic.Bool   // the farm may have its task, unfinished
	ranAt        int64         // when an earlier call has run its task with success, or 0
	earlierOrder uint64        // Info.Order of that task, if the step has no record
	sentNothing  bool          // as in Info; deliver sets it

	// These fields need no lock. The submission uses them first, then the reader until it closes
	// readerDone, and then the goroutine that has called collect.
	outcome partOutcome
	decided bool // info and err are its result, and not just the end of a context
	info    *Info
	err     error
}

// isLeftOut reports whether StepOptions.Resume leaves the part out. It is valid only before the
// submissions, when no other part counts as changed.
func (p *stepPart) isLeftOut() bool { return p.outcome == partChanged }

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
		part := &stepPart{namespace: name, id: group.TaskID(s.task.ID, i)}
		s.all = append(s.all, part)
		if o.Resume != nil && !resumed[name] {
			part.outcome = partChanged // Resume leaves it out, so an earlier call must have changed it
			continue
		}
		s.parts = append(s.parts, part)
	}
	if len(s.parts) < len(resumed) {
		return nil, fmt.Errorf("%w: --resume (Resume) names a namespace outside the step", ErrInvalid)
	}
	return s, nil
}

// run submits the tasks, and delivers a result or an error for each part. If ctx ends first, the
// submitted tasks continue in the farm, unless StepOptions.Cancel is set.
func (s *step) run(ctx context.Context) {
	s.reportProgress(0, Messages{})
	workCtx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, part := range s.parts {
		part.handover.Store(true)
	}
	go s.submitAll(workCtx, stop)
	undelivered := s.collect(s.parts, func(part *stepPart) {
		if !part.decided && part.err == nil { // the submission has not brought the result
			info, err := s.c.Wait(workCtx, part.id)
			s.recordAnswer(workCtx, part, info, err)
			stopIfUnavailable(stop, err)
		}
	})
	if len(undelivered) > 0 && s.options.Cancel && ctx.Err() != nil {
		undelivered = s.cancel(ctx, undelivered)
	}
	for _, part := range undelivered {
		s.deliver(part)
	}
}

// stopIfUnavailable ends a step whose farm does not answer. Each further call would wait for the
// whole timeout again.
func stopIfUnavailable(stop context.CancelCauseFunc, err error) {
	if errors.Is(err, ErrUnavailable) {
		stop(ErrUnavailable)
	}
}

// maxReaders returns the number of tasks for which the client waits at once.
func (s *step) maxReaders() int {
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
	for _, part := range parts {
		part.readerDone = make(chan struct{})
	}
	go func() {
		turns := make(chan struct{}, s.maxReaders())
		for _, part := range parts {
			s.awaitCaller()
			turns <- struct{}{}
			part.startReader(func() {
				read(part)
				s.addHeldBytes(part.info.size())
				close(part.readerDone)
				<-turns
			})
		}
	}()
	for _, part := range parts {
		<-part.readerDone
		size := part.info.size()
		if part.decided && len(undelivered) == 0 {
			s.deliver(part)
		} else {
			undelivered = append(undelivered, part)
		}
		s.addHeldBytes(-size)
	}
	return undelivered
}

// awaitCaller waits while the undelivered results exceed maxHeldBytes. This cannot deadlock:
// readers start in order, so the result that the caller needs next already has its reader.
func (s *step) awaitCaller() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.heldBytes > maxHeldBytes {
		s.drained.Wait()
	}
}

func (s *step) addHeldBytes(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heldBytes += bytes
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
func (s *step) recordAnswer(ctx context.Context, part *stepPart, info *Info, err error) {
	part.info, part.err = info, err
	switch {
	case info == nil && ctx.Err() != nil:
		if s.mayExist {
			part.outcome = partUnknown
		}
		return
	case info == nil:
		// An error without a task leaves the outcome as it is.
	case info.State == Succeeded:
		part.outcome = partChanged
	case info.State.Final():
		part.outcome = partUnchanged
	}
	part.decided = true
	part.mayBeLive.Store(false)
	s.reportProgress(1, Messages{})
}

// reportProgress counts further ended parts, and calls StepOptions.Progress.
func (s *step) reportProgress(ended int, messages Messages) {
	if s.options.Progress == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended += ended
	s.options.Progress(s.ended, len(s.parts), messages.Due, len(messages.Failed))
}

// deliver passes the result of a part to the caller, and keeps only what the report needs.
func (s *step) deliver(part *stepPart) {
	part.confirmSkip()
	s.times.add(part.info, s.task.Delay)
	part.sentNothing = part.info != nil && part.info.sentNothing
	if s.options.Result != nil {
		s.options.Result(part.namespace, part.info, part.err)
	}
	part.info = nil
}

// cancel cancels the tasks of the undecided parts after ctx has ended. A running task can succeed
// in spite of that, so cancel then waits a limited time for the end of each task. It delivers and
// returns parts as collect does.
//
// A task that the farm does not know has changed nothing. With a short Keep, however, it may have
// succeeded and expired, so its outcome stays unknown.
func (s *step) cancel(ctx context.Context, parts []*stepPart) (undelivered []*stepPart) {
	cancelCtx, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTime+time.Duration(len(parts))*cancelTimePerTask)
	defer stop()
	s.reportInterruption(cancelCtx)
	var calls errgroup.Group
	calls.SetLimit(stepParallel)
	for _, part := range slices.Backward(parts) { // in the other order, later tasks would take the freed slots
		// A part that was never submitted needs no cancellation.
		part.decided = part.decided || part.outcome == partUnchanged
		if part.decided {
			continue
		}
		calls.Go(func() error {
			if _, err := s.c.Cancel(cancelCtx, part.id); errors.Is(err, ErrNotFound) && !s.task.expiresEarly() {
				part.outcome, part.decided = partUnchanged, true
			}
			return nil
		})
	}
	_ = calls.Wait() // its functions return no errors
	return s.collect(parts, func(part *stepPart) {
		if part.decided {
			return
		}
		if info, err := s.c.Wait(cancelCtx, part.id); info != nil {
			s.recordAnswer(cancelCtx, part, info, err)
		}
	})
}

// report returns the report of a step that has run, and a *ViewError if parts have failed.
func (s *step) report() (*StepReport, error) {
	var names [partChanged + 1][]string // the namespaces with each outcome
	var failed []*NamespaceError
	for _, part := range s.all {
		names[part.outcome] = append(names[part.outcome], part.namespace)
		if part.err != nil {
			failed = append(failed, &NamespaceError{part.namespace, part.err})
		}
	}
	r := &StepReport{ID: s.task.ID, Changed: names[partChanged], Unchanged: names[partUnchanged], Unknown: names[partUnknown], Notices: s.notices}
	if len(failed) > 0 {
		return r, &ViewError{failed, len(s.all)}
	}
	return r, nil
}

// confirmSkip corrects ranAt, now that the result of the task is known. ranAt stays above 0 only if
// an earlier call has really run the task, so that this call has skipped it.
func (p *stepPart) confirmSkip() {
	switch info := p.info; {
	case info == nil, info.State != Succeeded:
		p.ranAt = 0
	case !info.RanAt.IsZero(): // the result comes from a receipt
		p.ranAt = info.RanAt.UnixNano()
	case p.earlierOrder != 0 && info.Order != 0 && info.Order != p.earlierOrder:
		// A removal has freed the ID, and the task has run anew.
		p.ranAt = 0
	}
}

// skipNotices returns the line that names the namespaces in which a step was skipped. It returns
// nil if there are none, and always with StepOptions.Resume.
func (s *step) skipNotices() []string {
	var skipped []string
	var firstRanAt int64
	for _, part := range s.parts {
		if part.ranAt == 0 {
			continue
		}
		skipped = append(skipped, part.namespace)
		if firstRanAt == 0 || part.ranAt < firstRanAt {
			firstRanAt = part.ranAt
		}
	}
	if len(skipped) == 0 || s.options.Resume != nil {
		return nil
	}
	return []string{warning.SkippedStep(s.task.ID, skipped, unixTime(firstRanAt))}
}
