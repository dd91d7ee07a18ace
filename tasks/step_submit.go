package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/tasks/internal/conn"
)

// One call can submit a task and wait for its result, which saves the farm a read. But the connection holds the request until then.
const (
	maxWaitingBytes = 32 << 20 // such requests of all steps of a client; the rest of its connection stays free for other calls
	waitingOverhead = 8 << 10  // bytes that each request counts besides its size
	smallAnswer     = 4 << 10  // bytes of a result that a step keeps before it has a reader
)

// pacedParallel is the number of unfinished tasks of a step with Task.Within. That deadline counts from the submission, so the
// last tasks of a large view would spend it in the queue.
const pacedParallel = 64

// submitAll submits the tasks of all members.
func (s *step) submitAll(ctx context.Context, stop context.CancelCauseFunc) {
	turns := make(chan struct{}, stepParallel)
	if s.task.Within != 0 {
		turns = make(chan struct{}, pacedParallel)
	}
	for i, m := range s.members {
		turns <- struct{}{}
		go func() {
			endTurn := sync.OnceFunc(func() { <-turns })
			defer endTurn()
			defer close(m.submitted)
			if info, err := s.submit(ctx, m, i < s.readers(), endTurn); info != nil || err != nil {
				s.note(ctx, m, info, err)
				stopIfUnavailable(stop, err)
			}
		}()
	}
}

// submit submits the task of a member. It returns the member's result, or twice nil if a reader must get that. It calls
// endTurn before it waits for the task.
func (s *step) submit(ctx context.Context, m *member, hasReader bool, endTurn func()) (*Info, error) {
	t, err := s.prepare(ctx, m)
	if err != nil {
		return nil, err
	}
	msg, err := t.request(false)
	if err != nil {
		return nil, err
	}
	if s.options.Detach {
		noteDetached(ctx, msg)
	}
	size := int64(proto.Size(msg) + waitingOverhead)
	mayWait := !s.options.Detach && (hasReader || len(t.Shared) == 0) // each submission opens the shared files
	if mayWait && s.takeRoom(ctx, size) {
		defer s.c.stepRoom.Release(size)
		msg.Wait = true
		if t.Within == 0 {
			endTurn()
		}
	}
	answer, err := s.offer(ctx, m, &t, msg)
	if errors.Is(err, ErrLimit) && !s.options.Detach {
		answer, err = s.offerUntilRoom(ctx, m, &t)
	}
	switch {
	case err != nil:
		return nil, err
	case s.options.Detach:
		return &Info{ID: m.id, Namespace: m.namespace, State: submitted(s.c, msg, answer).Existing}, nil
	case State(answer.GetState()).Final() && (hasReader || isSmall(answer)):
		return s.c.finalResult(ctx, answer)
	}
	return nil, nil
}

// roomPatience is the time for which a submission waits until earlier ones have their results.
const roomPatience = time.Second

// takeRoom reports whether it has got room for a request that waits for its result. A step that fills the room itself waits
// for it, but only while results come quickly: its first tasks may be waiting for its last ones.
func (s *step) takeRoom(ctx context.Context, size int64) bool {
	if s.c.stepRoom.TryAcquire(size) {
		return true
	}
	fillsRoom := size*int64(len(s.members)) > maxWaitingBytes
	if !fillsRoom || s.isSlow.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, roomPatience)
	defer cancel()
	if s.c.stepRoom.Acquire(ctx, size) != nil {
		s.isSlow.Store(true)
		return false
	}
	return true
}

func isSmall(t *api.Task) bool {
	return t.Whole == nil && t.LargeResult == nil && proto.Size(t) <= smallAnswer
}

// prepare returns the task of a member.
func (s *step) prepare(ctx context.Context, m *member) (Task, error) {
	t := s.task
	t.ID, t.Namespace = m.id, m.namespace
	if err := cmp.Or(conn.ContextError(ctx), s.c.Namespace(m.namespace).check(), s.c.refuseIfHeld(ctx, m.namespace)); err != nil {
		return t, err
	}
	if s.options.Prepare != nil {
		if err := s.options.Prepare(&t); err != nil {
			return t, err
		}
	}
	if s.options.Resume != nil {
		return t, s.clearFailure(ctx, m)
	}
	return t, nil
}

// clearFailure lets the ID of a member run again if its task has failed or was cancelled. It removes that task, so that the
// next one can have corrected code or more time. A task with a checkpoint continues instead.
func (s *step) clearFailure(ctx context.Context, m *member) error {
	old, err := s.c.Get(ctx, m.id)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err != nil:
		return err
	case old.Err() == nil || old.Namespace != m.namespace: // the submission finds the task, or the conflict
		return nil
	case old.CheckpointBytes > 0:
		m.effect = unknownEffect
		_, err = s.c.Retry(ctx, m.id)
		return err
	}
	return s.c.Drop(ctx, m.id)
}

// offer sends the task of a member once.
func (s *step) offer(ctx context.Context, m *member, t *Task, msg *api.Submit) (*api.Task, error) {
	msg.Awaited = !s.options.Detach
	m.mayBeLive.Store(true)
	r, err := s.submitCell(ctx, t, msg)
	isUnanswered := ctx.Err() != nil || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrTimeout) || errors.Is(err, ErrClosed)
	if err == nil || isUnanswered {
		m.effect = unknownEffect
	}
	if err != nil {
		m.mayBeLive.Store(false)
		return nil, fmt.Errorf("run %s: %w", t.ID, err)
	}
	return r.GetTask(), nil
}

// offerUntilRoom repeats a refused submission while the step's own tasks can still make room. It treats all limits alike,
// because older nodes do not tell which of them pass.
func (s *step) offerUntilRoom(ctx context.Context, m *member, t *Task) (*api.Task, error) {
	s.roomTurn <- struct{}{}
	defer func() { <-s.roomTurn }()
	for began := time.Now(); ; pause(ctx, began) {
		msg, err := t.request(false)
		if err != nil {
			return nil, err
		}
		makesRoom := s.hasLiveTask(ctx) // asked first, because the last task can end right after the refusal
		answer, err := s.offer(ctx, m, t, msg)
		if !makesRoom || !errors.Is(err, ErrLimit) {
			return answer, err
		}
	}
}

// hasLiveTask reports whether the farm has an unfinished task of the step. It asks the farm, because a task may have no reader yet.
func (s *step) hasLiveTask(ctx context.Context) bool {
	for _, m := range s.members {
		if !m.mayBeLive.Load() || ctx.Err() != nil {
			continue
		}
		r, err := s.c.conn.Do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: m.id}}}, false)
		switch {
		case errors.Is(err, ErrNotFound): // its submission is on the way
		case err != nil:
			return false
		case State(r.GetTask().GetState()).Final():
			m.mayBeLive.Store(false)
		default:
			return true
		}
	}
	return false
}

// The pause between two questions to the farm is a part of the time that the client has waited so far.
const (
	pausePart    = 8
	leastPause   = time.Millisecond
	longestPause = 250 * time.Millisecond
)

func pause(ctx context.Context, began time.Time) {
	select {
	case <-time.After(min(leastPause+time.Since(began)/pausePart, longestPause)):
	case <-ctx.Done():
	}
}
