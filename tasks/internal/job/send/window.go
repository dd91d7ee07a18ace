package send

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
)

// window awaits the oldest tasks of a map, and returns them in the order of their inputs. These
// rules always hold:
//
//   - The tasks in awaited and sent are in the order of their inputs, and have no gaps. If farm
//     divides a task, its remainder becomes the first element of awaited.
//   - flow limits the tasks that are submitted and not consumed. sent has space for all of them, so
//     add never waits.
//   - The results of at most flow.maxAwaited tasks are requested at once. The others stay in the
//     farm, so a slow consumer costs the client little memory.
type window struct {
	*pacer
	sent chan *mapTask // submitted tasks; closed after the last one

	// Only the goroutine that calls next uses these fields.
	drained bool       // sent is closed and empty
	awaited []*mapTask // tasks whose results are requested, the oldest first
	current *mapTask   // the task that next has returned last, or nil
}

// mapTask is one submitted task of a map, with one batch of inputs.
type mapTask struct {
	id          string
	first       uint64 // position of the first input
	inputCount  int
	inputBytes  int
	inputs      []json.RawMessage // only with Map.KeepInputs
	isRemainder bool              // it has the later inputs of a divided task
	counted     bool              // all its inputs count as done
	acked       chan error        // receives the answer to a submission that did not ask for the result; nil otherwise
	done        chan mapTaskEnd   // receives the answer to call
	call        *conn.Call        // call that waits for the result; nil before it is made
}

type mapTaskEnd struct {
	task *api.Task // the finished task, with any outcome
	err  error
}

func newWindow(p *pacer) *window { return &window{pacer: p, sent: make(chan *mapTask, MaxUnread)} }

// add takes a submitted task.
func (w *window) add(task *mapTask) { w.sent <- task }

// end tells the window that no further tasks come.
func (w *window) end() { close(w.sent) }

// next waits for the task that begins with input first. It returns no task after the last one.
func (w *window) next(ctx context.Context, first uint64) (read.Task, error) {
	if err := w.leaveCurrent(ctx, first); err != nil {
		return read.Task{}, err
	}
	for !w.drained || len(w.awaited) > 0 {
		// A channel that stays nil takes no part in the select.
		var further <-chan *mapTask
		if !w.drained && len(w.awaited) < w.flow.maxAwaited {
			further = w.sent
		}
		var oldest <-chan mapTaskEnd
		if len(w.awaited) > 0 {
			oldest = w.awaited[0].done
		}
		var err error
		select {
		case task, more := <-further:
			w.drained = !more
			if more {
				w.awaited = append(w.awaited, task)
				err = w.requestResult(ctx, task)
			}
		case end := <-oldest:
			if !errors.Is(end.err, conn.ErrTimeout) || ctx.Err() != nil {
				return w.takeOldest(ctx, end)
			}
			w.awaited[0].call = nil // one Wait request has ended without a result: repeat it
			err = w.requestResult(ctx, w.awaited[0])
		case <-ctx.Done():
			err = conn.ContextError(ctx)
		}
		if err != nil {
			return read.Task{}, err
		}
	}
	return read.Task{}, nil
}

// takeOldest returns the oldest task, which has ended, with its whole result.
func (w *window) takeOldest(ctx context.Context, end mapTaskEnd) (read.Task, error) {
	w.current = w.awaited[0]
	w.awaited = w.awaited[1:]
	if end.err != nil {
		return read.Task{}, end.err
	}
	if end.task == nil {
		return read.Task{}, fmt.Errorf("%w: the farm has answered without task %s", conn.ErrNotFound, w.current.id)
	}
	// With KeepInputs, the result of a command has its standard error, which must be complete.
	if w.plan.KeepInputs && end.task.StderrCut && end.task.Whole != nil {
		if err := w.farm.ReadWholeOutput(ctx, end.task); err != nil {
			return read.Task{}, err
		}
	}
	t := read.Task{Task: end.task, Known: w.current.inputs, WithStderr: w.plan.KeepInputs && w.plan.Template != nil}
	return t, w.farm.ReadResult(ctx, end.task)
}

// leaveCurrent is called when the reader has taken all results of the current task. position is
// that of the next input, and reveals whether farm has divided the task.
func (w *window) leaveCurrent(ctx context.Context, position uint64) error {
	task := w.current
	if task == nil {
		return nil
	}
	w.current = nil
	switch taken := int(position - task.first); {
	case taken > task.inputCount:
		return fmt.Errorf("%w: task %s has %d inputs, not %d; give each map its own ID", conn.ErrConflict, task.id, taken, task.inputCount)
	case taken < task.inputCount: // farm has divided the task, and its next part begins at position
		remainder := &mapTask{
			id: record.TaskID(w.plan.ID, position), first: position, isRemainder: true,
			inputCount: task.inputCount - taken, inputs: task.inputs[min(taken, len(task.inputs)):],
			inputBytes: task.inputBytes, // flow counts the whole task until its last part is read
			counted:    task.counted, done: task.done,
		}
		w.awaited = slices.Insert(w.awaited, 0, remainder)
		return w.requestResult(ctx, remainder)
	}
	w.flow.remove(task.inputBytes)
	return nil
}

// requestResult asks for the result of a task, after the farm has accepted the task.
func (w *window) requestResult(ctx context.Context, task *mapTask) error {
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
	wait := &api.Wait{Id: task.id, Timeout: int64(record.WaitRound)}
	task.call, err = w.farm.Conn.Start(ctx, &api.Call{Op: &api.Call_Wait{Wait: wait}}, conn.LongCall, w.onResult(task))
	return err
}

// onResult returns a function that receives the result of a task.
func (w *window) onResult(task *mapTask) func(*api.Reply, error) {
	return func(r *api.Reply, err error) {
		if err != nil {
			task.done <- mapTaskEnd{err: err}
			return
		}
		w.countDone(task, inputsOf(r.GetTask()))
		if !task.isRemainder {
			w.learnFromResult(r.GetTask(), task.inputCount)
		}
		task.done <- mapTaskEnd{task: r.GetTask()}
	}
}

// countDone adds an ended task to the progress. The later inputs of a divided task can still take
// hours, so they count when their own tasks end. A task without results does not reveal whether it
// was divided, so all its inputs count.
func (w *window) countDone(task *mapTask, results int) {
	switch {
	case task.counted:
		return
	case results > 0 && results < task.inputCount:
		w.progress.completed.Add(int64(results))
	default:
		w.progress.completed.Add(int64(task.inputCount))
		task.counted = true
	}
}

// abandon withdraws the calls that wait for results. end must have been called.
func (w *window) abandon() {
	for task := range w.sent {
		w.awaited = append(w.awaited, task)
	}
	for _, task := range w.awaited {
		if task.call != nil {
			w.farm.Conn.Abandon(task.call)
		}
	}
}
