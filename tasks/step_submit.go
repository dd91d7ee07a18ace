package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// A step submits one task, its part, for each namespace. One call can both submit a task and wait
// for its result, which saves the farm a read. But the connection keeps such a call in memory until
// the task ends, and it limits the size of its pending calls. A large step could use up that limit,
// and block all other calls of the client.
//
// So a submission waits for its result only if it gets credit from a smaller budget, which all
// steps of the client share. The budget suffices for about 4,000 small tasks. A submission without
// credit returns as soon as the farm has the task, and a reader fetches the result later.
const (
	maxWaitingBytes = 32 << 20 // size of that budget
	waitingOverhead = 8 << 10  // bytes that each call counts besides its size
	smallAnswer     = 4 << 10  // bytes of a result that a step keeps before it has a reader
)

// pacedParallel replaces stepParallel for the submissions of a step with Task.Within. That deadline
// counts from the submission. If a large view submitted all its tasks at once, the last ones would
// expire in the queue. So a submission that waits for its result keeps its turn until the task
// ends.
const pacedParallel = 64

// submitAll submits the tasks of all parts. Each submission needs one of a limited number of turns.
func (s *step) submitAll(ctx context.Context, stop context.CancelCauseFunc) {
	turns := make(chan struct{}, stepParallel)
	s.isPaced = s.task.Within != 0 && !s.isLargeStepInLoop(ctx)
	if s.isPaced {
		turns = make(chan struct{}, pacedParallel)
	}
	for i, part := range s.parts {
		turns <- struct{}{}
		go func() {
			growStack()
			hasTurn := true
			endTurn := func() {
				if hasTurn {
					hasTurn = false
					<-turns
				}
			}
			defer part.endSubmission()
			defer endTurn()
			hasReader := i < s.maxReaders()
			if info, err := s.submit(ctx, part, hasReader, endTurn); info != nil || err != nil {
				s.recordAnswer(ctx, part, info, err)
				stopIfUnavailable(stop, err)
			}
		}()
	}
}

// isLargeStepInLoop reports whether a step with more than pacedParallel parts has one in a running
// loop. None of its parts would end before the loop has all of them.
func (s *step) isLargeStepInLoop(ctx context.Context) bool {
	if len(s.parts) <= pacedParallel {
		return false
	}
	v := &View{c: s.c}
	for _, part := range s.parts {
		v.names = append(v.names, part.namespace)
	}
	hasLoop, _ := v.hasRunningLoop(ctx) // the submissions report a farm that does not answer
	return hasLoop
}

// growStack gives a new goroutine the stack that a submission needs. Otherwise the runtime copies
// the stack twice in the middle of deep calls, which takes a tenth of the client's time in an empty
// step.
//
//go:noinline
func growStack() {
	var frame [6 << 10]byte
	runtime.KeepAlive(&frame)
}

// submit submits the task of a part. It returns the result, or nil and no error if a reader must
// fetch the result. hasReader is true for the first parts, whose readers start at once. The other
// parts keep only small results, because maxHeldBytes counts no result before its reader has it.
//
// Unless the step is paced, submit calls endTurn before it waits for the result, so that the
// next submission can begin.
func (s *step) submit(ctx context.Context, part *stepPart, hasReader bool, endTurn func()) (*Info, error) {
	t, err := s.prepare(ctx, part)
	if err != nil {
		return nil, err
	}
	msg, err := t.request(false /* wait */)
	if err != nil {
		return nil, err
	}
	if s.options.Detach {
		markDetached(ctx, msg)
	}
	size := int64(proto.Size(msg) + waitingOverhead)
	// Each submission opens the shared files, so with such files only the first ones wait.
	mayWait := !s.options.Detach && (hasReader || len(t.Shared) == 0)
	if mayWait && s.takeCredit(ctx, size) {
		defer s.c.stepCredit.Release(size)
		msg.Wait = true
		if !s.isPaced {
			endTurn()
		}
	}
	answer, err := s.trySubmit(ctx, part, &t, msg)
	if errors.Is(err, ErrLimit) && !s.options.Detach {
		answer, err = s.retryUntilRoom(ctx, part, &t)
	}
	switch {
	case err != nil:
		return nil, err
	case s.options.Detach:
		return &Info{ID: part.id, Namespace: part.namespace, State: newSubmitted(s.c, msg, answer).Existing}, nil
	case State(answer.GetState()).Final() && (hasReader || isSmall(answer)):
		return s.c.finalResult(ctx, answer)
	}
	return nil, nil
}

// creditTimeout is the longest time for which a submission waits for credit.
const creditTimeout = time.Second

// takeCredit takes credit for a submission that waits for its result, and reports whether it has
// got any. If the budget is used up, only a step that exceeds the budget by itself waits, because
// its own results return credit.
//
// That wait could last for ever. Suppose that the first tasks hold all credit, and wait for a
// change by the last task, which is not submitted yet. So after one wait of creditTimeout in vain,
// the step stops waiting for credit.
func (s *step) takeCredit(ctx context.Context, size int64) bool {
	if s.c.stepCredit.TryAcquire(size) {
		return true
	}
	exceedsBudget := size*int64(len(s.parts)) > maxWaitingBytes
	if !exceedsBudget || s.creditTimedOut.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, creditTimeout)
	defer cancel()
	if s.c.stepCredit.Acquire(ctx, size) != nil {
		s.creditTimedOut.Store(true)
		return false
	}
	return true
}

// isSmall reports whether an answer is small, and has its whole result and output.
func isSmall(t *api.Task) bool {
	return t.Whole == nil && t.LargeResult == nil && proto.Size(t) <= smallAnswer
}

// prepare returns the task of a part.
func (s *step) prepare(ctx context.Context, part *stepPart) (Task, error) {
	t := s.task
	t.ID, t.Namespace = part.id, part.namespace
	if err := cmp.Or(conn.ContextError(ctx), s.c.Namespace(part.namespace).checkName(), s.c.refuseIfHeld(ctx, part.namespace)); err != nil {
		return t, err
	}
	if s.options.Prepare != nil {
		if err := s.options.Prepare(&t); err != nil {
			return t, err
		}
	}
	if s.options.Resume != nil {
		return t, s.clearFailure(ctx, part)
	}
	return t, nil
}

// clearFailure prepares a part of a resumed step whose task has failed or was cancelled. A
// submission with the same ID would only find that old task. So clearFailure removes it, and the
// new task can have corrected code or more time. A task with a checkpoint is retried instead,
// because a removal would lose its progress.
func (s *step) clearFailure(ctx context.Context, part *stepPart) error {
	old, err := s.c.Get(ctx, part.id)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err != nil:
		return err
	case old.State == Succeeded || !old.State.Final() || old.Namespace != part.namespace: // the submission finds the task, or the conflict
		return nil
	case old.CheckpointBytes > 0:
		part.outcome = partUnknown
		_, err = s.c.Retry(ctx, part.id)
		return err
	}
	return s.c.Drop(ctx, part.id)
}

// trySubmit sends the task of a part once. The farm can have accepted a task although its answer is
// lost, so only a refusal leaves the outcome of the part as it was.
func (s *step) trySubmit(ctx context.Context, part *stepPart, t *Task, msg *api.Submit) (*api.Task, error) {
	msg.Awaited = !s.options.Detach
	part.mayBeLive.Store(true)
	r, err := s.submitPart(ctx, t, msg)
	isUnanswered := ctx.Err() != nil || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrTimeout) || errors.Is(err, ErrClosed)
	if err == nil || isUnanswered {
		part.outcome = partUnknown
	}
	if err != nil {
		part.mayBeLive.Store(false)
		return nil, fmt.Errorf("run %s: %w", t.ID, err)
	}
	return r.GetTask(), nil
}

// retryUntilRoom repeats a submission that the farm has refused because of a limit. If a queue has
// room for 100 tasks and the step has 1,000, the step would otherwise fail in most namespaces,
// although the end of each task makes room for another one.
//
// retryUntilRoom repeats after any limit, but only while the step has an unfinished task. One
// submission repeats at a time.
func (s *step) retryUntilRoom(ctx context.Context, part *stepPart, t *Task) (*api.Task, error) {
	s.roomTurn <- struct{}{}
	defer func() { <-s.roomTurn }()
	for began := time.Now(); ; pollPause(ctx, began) {
		msg, err := t.request(false /* wait */)
		if err != nil {
			return nil, err
		}
		makesRoom := s.hasLiveTask(ctx) // asked first, because the last task can end right after the refusal
		answer, err := s.trySubmit(ctx, part, t, msg)
		if !makesRoom || !errors.Is(err, ErrLimit) {
			return answer, err
		}
	}
}

// hasLiveTask reports whether the farm has an unfinished task of the step. It asks the farm,
// because a task may have no reader yet.
func (s *step) hasLiveTask(ctx context.Context) bool {
	for _, part := range s.parts {
		if !part.mayBeLive.Load() || ctx.Err() != nil {
			continue
		}
		r, err := s.c.do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: part.id}}})
		switch {
		case errors.Is(err, ErrNotFound): // its submission is on the way
			continue
		case err != nil:
			return false
		case State(r.GetTask().GetState()).Final():
			part.mayBeLive.Store(false)
		default:
			return true
		}
	}
	return false
}

// A client that polls the farm pauses for an eighth of the time that it has waited so far, within
// these bounds. So it notices the end of a short wait soon, and a long wait costs few calls.
const (
	pauseDivisor = 8
	leastPause   = time.Millisecond
	longestPause = 250 * time.Millisecond
)

// pollPause sleeps between two polls of a wait that began at the given time.
func pollPause(ctx context.Context, began time.Time) {
	select {
	case <-time.After(min(leastPause+time.Since(began)/pauseDivisor, longestPause)):
	case <-ctx.Done():
	}
}
