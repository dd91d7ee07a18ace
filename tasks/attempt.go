package tasks

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
)

// Attempt describes the attempt for which a handler runs. The handler gets it from FromContext. It
// is safe for concurrent use.
type Attempt struct {
	Task    string            // ID of the task
	Number  int               // 1 for the task's first attempt; each further one has a higher number
	Job     string            // ID of the task's job, or empty
	Handler string            // name of the handler
	Args    map[string]string // arguments of the task
	// Last reports that no retry is left: if this attempt fails, the task fails for good.
	Last bool
	// Scheduled is the time for which a schedule submitted the task, or the time of
	// Client.RunSchedule. It is zero for other tasks.
	Scheduled time.Time
	// CPUs and Memory, in bytes, are what the task has asked for, or 0. The handler should not use
	// more.
	CPUs   int
	Memory int64
	// Resources has the attempt's units of each counted resource that the task has asked for, such
	// as {"gpu": {"2", "3"}}. No other handler of the worker gets them before this one has
	// returned.
	Resources map[string][]string

	live *liveAttempt // nil outside a worker
}

// FromContext returns the attempt for which a handler runs. Outside a worker, for example when a
// test calls a handler directly, it returns an empty Attempt that ignores output and progress. It
// never returns nil.
func FromContext(ctx context.Context) *Attempt {
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok {
		return a
	}
	return &Attempt{}
}

// Limits of the data that a handler sends during an attempt.
const (
	maxKeptOutput   = 64 << 10 // greatest size of an attempt's stored output, in bytes
	maxProgressText = 256      // greatest size of Progress.Message, in bytes
	// maxOutputPiece is the greatest size of the output in one message to those who watch the task,
	// in bytes.
	maxOutputPiece = 16 << 10
)

// liveAttempt connects an Attempt to its worker.
type liveAttempt struct {
	attempt       Attempt // the Attempt itself
	client        *Client
	agent         *agent.Agent
	tracked       *attempts.Attempt // the attempt as the agent knows it
	lastBeat      atomic.Int64      // time of the last sign of life, in Unix nanoseconds
	skipped       atomic.Int64      // nanoseconds that have passed only on the clock of a test, see runner.Skip
	inLastFailure atomic.Bool       // the function from OnLastFailure has begun

	mu           sync.Mutex
	output       bytes.Buffer // printed output, up to maxKeptOutput
	truncated    bool
	printedBytes uint64        // number of printed bytes
	progress     *api.Progress // newest progress that was not sent; nil if none
	submits      []*api.Submit // tasks that the handler has submitted
	submitBytes  int           // size of submits in bytes
	tx           *Tx           // nil before the first call of Attempt.Tx
	isOver       bool          // the attempt has ended, so it can submit and write nothing more
}

// newAttempt returns the Attempt for the handler of a new attempt.
func newAttempt(a *assignment, c *Client, workerAgent *agent.Agent) *Attempt {
	live := &liveAttempt{client: c, agent: workerAgent, tracked: a.Attempt}
	live.lastBeat.Store(a.Started.UnixNano())
	grant := workerAgent.Granted(a.Attempt)
	live.attempt = Attempt{
		Task: a.Task, Number: int(a.Number), Job: a.Assign.Job, Handler: a.Work.GetHandler(), Args: a.Work.GetArgs(),
		Last: a.Assign.Last, Scheduled: taskopts.ScheduledFor(a.Task, a.Assign.RunAt),
		CPUs: int(grant.CPUs), Memory: grant.Memory, Resources: grant.CloneUnits(),
		live: live,
	}
	return &live.attempt
}

// Submit submits a task together with the success of this one, and returns its ID. farm creates the
// task in the same step in which it accepts this task's result. So it creates the task exactly
// once, however often the handler ran, and not at all if this attempt fails or snoozes.
//
// If t has no ID, the new task has this task's ID, a slash and a number. Repeated attempts that
// submit in the same order get the same IDs. If a task with the ID exists, Submit refers to that
// task; if it has other code or input, this task fails. t can run After tasks that this attempt has
// submitted before. If another task holds the unique key of t, farm creates no task with the
// returned ID, and lists that ID in Info.DuplicateSubtasks of this task. If the owner has another
// handler, Info.Causes says so too. If this task is the owner, the key passes to t. t.Job is empty
// or this task's job. t can call a deployed method, but cannot have a Program or a Command.
//
// Only the farm can check some conditions: for example, whether the tasks in After exist and
// whether the queue has room. If it must refuse t, this task fails with the reason. One attempt can
// submit up to 500 tasks of 1 MiB together. Errors include ErrInvalid, ErrLimit, and ErrClosed if
// the attempt is over or does not belong to a worker.
func (a *Attempt) Submit(t Task) (id string, err error) {
	live := a.live
	if live == nil {
		return "", fmt.Errorf("submit: %w: the attempt does not belong to a worker", ErrClosed)
	}
	if err := live.refuseIfFailing("submit a task"); err != nil {
		return "", fmt.Errorf("submit: %w", err)
	}
	a.Beat()
	live.mu.Lock()
	defer live.mu.Unlock()
	hasDerivedID := t.ID == ""
	if hasDerivedID {
		// SubtaskBase, if set, replaces the task's ID in the IDs of its subtasks.
		t.ID = taskopts.ChildID(cmp.Or(live.tracked.Assign.SubtaskBase, a.Task), len(live.submits)+1)
	}
	// Programs and commands, the kinds that need an allowance, are refused, because the uploads of
	// their files could expire before the attempt ends.
	if kind := t.kind(); kind.Right == kinds.ByAllowance && !t.callsDeployment() {
		return "", fmt.Errorf("submit %s: %w: an attempt of a handler cannot submit a %s: use Client.Submit with a token that allows %s", t.ID, ErrInvalid, kind.Name, kind.Name.Plural())
	}
	if err := t.inlineArguments(); err != nil {
		return "", fmt.Errorf("submit %s: %w", t.ID, err)
	}
	t.Delay = taskopts.SubtaskDelay(t.Delay)
	msg, err := t.request(false /* wait */)
	if err != nil {
		return "", fmt.Errorf("submit %s: %w", t.ID, err)
	}
	if err := text.Check(msg); err != nil {
		return "", fmt.Errorf("submit %s: %w: %w", t.ID, ErrInvalid, err)
	}
	size := proto.Size(msg)
	switch {
	case live.isOver:
		return "", fmt.Errorf("submit %s: %w: the attempt is over", t.ID, ErrClosed)
	case !hasDerivedID && !names.ID.Valid(t.ID):
		return "", fmt.Errorf("submit: %w: %w", ErrInvalid, names.ID.Check("task ID", t.ID))
	case t.Job != "" && t.Job != a.Job:
		return "", fmt.Errorf("submit %s: %w: its job %s is not the job of the submitting task", t.ID, ErrInvalid, t.Job)
	case len(live.submits) == taskopts.MaxSubmissions:
		return "", fmt.Errorf("submit %s: %w: one attempt can submit at most %d tasks", t.ID, ErrLimit, taskopts.MaxSubmissions)
	case live.submitBytes+size > taskopts.MaxSubmissionBytes:
		return "", fmt.Errorf("submit %s: %w: the tasks that one attempt submits can have at most %d bytes together", t.ID, ErrLimit, taskopts.MaxSubmissionBytes)
	}
	live.submits = append(live.submits, msg)
	live.submitBytes += size
	return t.ID, nil
}

// After returns the tasks on which this task depends, in the order of Task.After. Info.Decode reads
// their results. Errors include ErrNotFound if farm no longer keeps one of them, and ErrClosed if
// the attempt does not belong to a worker.
func (a *Attempt) After(ctx context.Context) ([]*Info, error) {
	if a.live == nil {
		return nil, fmt.Errorf("after: %w: the attempt does not belong to a worker", ErrClosed)
	}
	c := a.live.client
	self, err := c.Get(ctx, a.Task)
	if err != nil {
		return nil, err
	}
	out := make([]*Info, len(self.After))
	for i, id := range self.After {
		if out[i], err = c.Get(ctx, id); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Result stores the result of another task in v, like json.Unmarshal. The other task must have
// ended. Usually this task depends on it, because farm then keeps it until this task has ended too.
//
// Errors include *TaskError if the other task failed or was cancelled, ErrConflict if it has not
// ended, and ErrNotFound if it does not exist or has no result.
func (a *Attempt) Result(ctx context.Context, id string, v any) error {
	if a.live == nil {
		return fmt.Errorf("result of %s: %w: the attempt does not belong to a worker", id, ErrClosed)
	}
	info, err := a.live.client.Get(ctx, id)
	if err != nil {
		return err
	}
	if !info.State.Final() {
		return fmt.Errorf("result of %s: %w: the task is %s", id, ErrConflict, info.State)
	}
	// Return a failure before calling Wait, which would tell the farm that a client has seen it.
	if err := info.Err(); err != nil {
		return err
	}
	if info, err = a.live.client.Wait(ctx, id); err != nil { // Wait also fetches a large result
		return err
	}
	return info.Decode(v)
}

// end ends the attempt and its transaction for the code that still uses them.
func (l *liveAttempt) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isOver = true
	if l.tx != nil {
		l.tx.end()
	}
}

func (l *liveAttempt) hasEnded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isOver
}

// Log prints a line to the output of the task, with the format of fmt.Printf. Those who watch the
// task see the line at once. farm also keeps the first 64 KiB of the output with the task.
func (a *Attempt) Log(format string, args ...any) {
	if a.live != nil {
		_, _ = a.Write(fmt.Appendf(nil, format+"\n", args...))
	}
}

// logAndKeep is like Log for a line that the task must keep. If the output is full, the line
// replaces its end.
func (a *Attempt) logAndKeep(line string) {
	if live := a.live; live != nil {
		live.mu.Lock()
		if keep := max(maxKeptOutput-len(line+"\n"), 0); live.output.Len() > keep {
			live.output.Truncate(keep)
			live.truncated = true
		}
		live.mu.Unlock()
	}
	a.Log("%s", line)
}

// Write prints to the output of the task, like Log. It never fails.
func (a *Attempt) Write(p []byte) (int, error) {
	live := a.live
	if live == nil {
		return len(p), nil
	}
	a.Beat()
	live.mu.Lock()
	remaining := maxKeptOutput - live.output.Len()
	live.output.Write(p[:min(remaining, len(p))])
	live.truncated = live.truncated || len(p) > remaining
	offset := live.printedBytes
	live.printedBytes += uint64(len(p))
	live.mu.Unlock()
	for rest := p; len(rest) > 0; {
		n := min(len(rest), maxOutputPiece)
		// Positions in the output begin at 1.
		live.agent.Output(&api.Output{Task: a.Task, Attempt: uint32(a.Number), At: offset + 1, Data: bytes.Clone(rest[:n])})
		rest, offset = rest[n:], offset+uint64(n)
	}
	return len(p), nil
}

// Progress shows to those who watch the task that done of total units are complete, with a message.
// A handler can call it at any rate.
func (a *Attempt) Progress(done, total int64, message string) {
	if a.live == nil {
		return
	}
	a.Beat()
	message = text.Cut(text.Valid(message), maxProgressText)
	a.live.mu.Lock()
	defer a.live.mu.Unlock()
	a.live.progress = &api.Progress{Task: a.Task, Attempt: uint32(a.Number), Done: done, Total: total, Message: message}
}

// Now returns the time of the farm, which decides about delays, schedules and [WaitForChange].
// Unlike time.Now, it follows the clock of package taskstest. Outside a worker, it is time.Now.
func (a *Attempt) Now() time.Time {
	live := a.live
	if live == nil || live.tracked.Assign.Now == 0 {
		return time.Now()
	}
	// The farm's time at the assignment, plus the time that has passed since.
	return time.Unix(0, live.tracked.Assign.Now+live.skipped.Load()).Add(time.Since(live.tracked.Arrived))
}

// Beat is a sign of life for StuckAfter.
func (a *Attempt) Beat() {
	if a.live != nil {
		a.live.lastBeat.Store(time.Now().UnixNano())
	}
}

// takeProgress returns the progress that was not sent yet, or nil.
func (l *liveAttempt) takeProgress() *api.Progress {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.progress
	l.progress = nil
	return p
}
