package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"farm/api"
	"farm/tasks/internal/conn"
)

// The receiving side of a map: it awaits the oldest tasks, and yields their results in the order of the inputs.

type mapTaskEnd struct {
	task *api.Task // the finished task, with any outcome
	err  error
}

// receive yields the results of the submitted tasks. It returns false for more if the consumer
// wants no more.
func (m *mapper) receive(ctx context.Context, yield func(inputEnd) bool) (more bool, err error) {
	sent := m.sent
	for sent != nil || len(m.awaited) > 0 {
		var next <-chan *mapTask
		if len(m.awaited) < m.maxAwaited {
			next = sent
		}
		var head <-chan mapTaskEnd
		if len(m.awaited) > 0 {
			head = m.awaited[0].done
		}
		select {
		case task, ok := <-next:
			if !ok {
				sent = nil
				continue
			}
			if err := m.requestResult(ctx, task); err != nil {
				return false, err
			}
			m.awaited = append(m.awaited, task)
		case end := <-head:
			more, err := m.yieldOldest(ctx, end, yield)
			if err != nil || !more {
				return false, err
			}
		case <-ctx.Done():
			return false, conn.ContextError(ctx)
		}
	}
	return true, nil
}

// requestResult asks for the result of a task, after the farm has accepted the task.
func (m *mapper) requestResult(ctx context.Context, task *mapTask) error {
	if task.call != nil {
		return nil
	}
	if task.acked != nil {
		select {
		case err := <-task.acked:
			if err != nil {
				return err
			}
			task.acked = nil
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
	var err error
	wait := &api.Wait{Id: task.id, Timeout: int64(waitRound)}
	task.call, err = m.c.conn.Start(ctx, &api.Call{Op: &api.Call_Wait{Wait: wait}}, true, m.onResult(task))
	return err
}

// onResult returns a function that receives the result of a task.
func (m *mapper) onResult(task *mapTask) func(*api.Reply, error) {
	return func(r *api.Reply, err error) {
		if err != nil {
			task.done <- mapTaskEnd{nil, err}
			return
		}
		if !task.counted {
			m.completed.Add(int64(task.n))
			m.noteArrival(r.GetTask(), task.n)
		}
		task.done <- mapTaskEnd{r.GetTask(), nil}
	}
}

// yieldOldest yields the results of the oldest task. It returns false for more if the consumer
// wants no more.
func (m *mapper) yieldOldest(ctx context.Context, end mapTaskEnd, yield func(inputEnd) bool) (more bool, err error) {
	task := m.awaited[0]
	if errors.Is(end.err, ErrTimeout) && ctx.Err() == nil { // one Wait request has ended without a result: repeat it
		task.call = nil
		return true, m.requestResult(ctx, task)
	}
	m.awaited = m.awaited[1:]
	if end.err != nil {
		return false, end.err
	}
	if m.keepInputs && end.task.GetStderrCut() && end.task.GetWhole() != nil {
		m.c.readWholeOutput(ctx, end.task)
	}
	if err := m.c.readResult(ctx, end.task); err != nil {
		return false, err
	}
	n, more, err := m.c.taskResults(ctx, newInfo(end.task), task.inputs, func(x inputEnd) bool {
		if m.keepInputs && m.template != nil && x.Task == task.id {
			x.Stderr, x.StderrCut = string(end.task.Stderr), end.task.StderrCut
		}
		return yield(x)
	})
	switch {
	case err != nil || !more:
		return false, err
	case n > task.n:
		return false, fmt.Errorf("%w: task %s has %d inputs, not %d; give each map its own ID", ErrConflict, task.id, n, task.n)
	case n < task.n: // farm has divided the task, and the next part has the following input
		first := task.first + uint64(n)
		rest := &mapTask{id: mapTaskID(m.ID, first), first: first, n: task.n - n, size: task.size, inputs: task.inputs[min(n, len(task.inputs)):], counted: true, done: task.done}
		m.awaited = slices.Insert(m.awaited, 0, rest)
		return true, m.requestResult(ctx, rest)
	}
	m.flow.remove(task.size)
	return true, nil
}
