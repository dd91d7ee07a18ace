package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// A step runs one task, its part, in each namespace of a view. View.Step checks the options, opens
// a record of the step in the farm (step_open.go), submits the parts and delivers their results
// (step_run.go), and then waits for the messages that they have sent (step_messages.go).

// StepOptions configure [View.Step]. All fields are optional.
type StepOptions struct {
	// Detach ends the call when the farm has all tasks. The Info of a result then has only the ID,
	// the namespace and, if the task existed before, its state.
	Detach bool
	// Cancel cancels the unfinished tasks when the context ends, and takes a few seconds to learn
	// their outcomes. Messages that are on their way continue. The same call with the same ID runs
	// the cancelled tasks again.
	Cancel bool
	// Resume completes the earlier step with the ID of the task, on the same view. Only the
	// namespaces of Resume take part, and a task that has failed or was cancelled there runs again.
	// If the step includes its messages, the failed ones run again too. They get the program,
	// timeout, retries and resources of the task. Resume also accepts the present values after a
	// [ReplayError].
	Resume *View
	// Prepare can change the code and the options of a namespace's task, or refuse the task.
	// Several goroutines call it.
	Prepare func(*Task) error
	// Result receives the outcome of each namespace as from Client.Run, in the order of the view
	// and on the caller's goroutine.
	Result func(namespace string, info *Info, err error)
	// Progress receives the numbers of ended tasks and of all tasks, and after the last task those
	// of the unfinished and the failed messages. The calls come one at a time, and must not block.
	Progress func(ended, total, messages, failed int)
	// Rounds makes the step a [Loop], which the farm repeats so many times even if the client ends.
	// A round includes its messages. The same call finds the loop again, and continues it after a
	// stop. After a failure it needs Resume, with any view, and can then bring other code and
	// options. Cancel stops the loop after its round, unless the cause of the context is
	// ErrDetached. Result receives the tasks of the last round, or the failed ones. A loop has no
	// Prepare.
	Rounds int
	// StoreEvery is the time between two stores of a loop's variables, at most a day. 0 means 5
	// seconds, or more if stores are slow. A millisecond stores each round. The rounds between two
	// stores commit together, and run again after a crash. On a worker without a sandbox, methods
	// store each round unless StoreEvery is set. It needs Rounds.
	StoreEvery time.Duration
	// Watch replaces Progress in a loop.
	Watch func(*Loop)
}

// StepReport tells where a step has taken effect. The lists are in the order of the view.
type StepReport struct {
	ID        string
	Changed   []string // the task has succeeded
	Unchanged []string // the task has failed, was cancelled, or was not submitted
	Unknown   []string // the task may still run, or the client has not learnt its outcome
	Messages  Messages // only if the step has waited for them
	Loop      *Loop    // only with Rounds; the lists of namespaces are then empty
	// Notices has lines for the user: an earlier call has run the step, or its tasks have warnings.
	// View.Run logs them with log/slog.
	Notices []string
}

// Step runs a cell or a method in each namespace. It is the general form of [View.Run], and keeps
// no results. Step submits all tasks without waiting for any, so only the farm limits how many run.
// If the farm is full, the later tasks follow when earlier ones have ended. With Task.Within, which
// counts from each submission, Step submits 64 tasks at a time.
//
// A step in several namespaces includes its messages, see [View.WithMessages].
//
// A step or loop with an ID that has run is skipped. If the namespaces no longer fit it, the error
// is a *[ReplayError].
//
// The report is nil if the step could not begin. The error has a *ViewError if a namespace has
// failed, and a *NamespaceError for each failed message.
func (v *View) Step(ctx context.Context, t Task, o StepOptions) (*StepReport, error) {
	t = v.withDefaultID(t)
	if err := v.checkStep(ctx, &t, &o); err != nil {
		return nil, err
	}
	if o.Rounds != 0 {
		return v.loop(ctx, t, o)
	}
	s, err := newStep(v, t, o)
	if err != nil {
		return nil, err
	}
	// If only ctx has ended, go on: run then submits nothing, and the report tells the caller so
	// for each namespace.
	if err := s.open(ctx, v); err != nil && (ctx.Err() == nil || o.Resume != nil) {
		return nil, err
	}
	began := time.Now()
	s.run(ctx)
	s.seal(ctx) // tells the farm if some tasks will not come
	s.notices = append(s.skipNotices(), s.notices...)
	s.warnIfOvertaken(ctx, began)
	s.notices = append(s.notices, s.times.warnings()...)
	report, err := s.report()
	if !v.includesMessages() || o.Detach {
		return report, err
	}
	waitErr := s.reportMessages(ctx, v, report)
	if len(report.Messages.Failed) == 0 {
		return report, cmp.Or(err, waitErr)
	}
	errs := []error{err, waitErr}
	for _, failed := range report.Messages.Failed {
		errs = append(errs, failed)
	}
	return report, errors.Join(errs...)
}

// defaultKeep is the time for which the farm keeps a task without Keep.
const defaultKeep = 7 * 24 * time.Hour

// expiresEarly reports whether the farm keeps the task for less than the default time.
func (t *Task) expiresEarly() bool { return t.Keep != 0 && t.Keep < defaultKeep }

// checkStep returns an error if the view, the task and the options cannot make a step.
func (v *View) checkStep(ctx context.Context, t *Task, o *StepOptions) error {
	switch {
	case t.Namespace != "" || t.Unique.Key != "":
		return fmt.Errorf("%w: a task for all namespaces of a view has no Namespace and no unique key", ErrInvalid)
	case len(v.names) == 0:
		return errEmptyView
	case v.CheckSize() != nil:
		return v.CheckSize()
	case o.Resume != nil && t.ID == "":
		return fmt.Errorf("%w: --resume (Resume) needs the ID of the step", ErrInvalid)
	case o.StoreEvery != 0:
		return checkStoreEvery(o)
	case v.messages != withMessages, o.Rounds != 0:
		// Only a step from WithMessages that is not a loop needs the checks below.
		return nil
	case o.Detach:
		return fmt.Errorf("%w: a detached step waits for nothing; repeat it later with the same ID to wait for its messages", ErrInvalid)
	case t.Job != "" || t.expiresEarly(): // the record of the task remembers a failed message that has expired
		return fmt.Errorf("%w: a step that includes its messages belongs to no job, and is kept for at least 7 days", ErrInvalid)
	}
	if kinds.ReceiverOf(t.Call) == "" { // a cell, and no method
		return nil
	}
	// A token with RoleCall cannot read messages. After the method has run, that refusal would look
	// as if nothing had happened.
	if _, err := v.c.do(ctx, &api.Call{Op: &api.Call_ListMessages{ListMessages: &api.ListMessages{}}}); err != nil {
		return fmt.Errorf("ask for messages: %w", err)
	}
	return nil
}

// Exec executes a cell in each namespace and waits for all. The tasks are in the order of the view,
// failed ones included. An element is nil if its task is not known.
func (v *View) Exec(ctx context.Context, source string) ([]*Info, error) {
	return v.Run(ctx, Task{Source: source})
}

// Run runs a task in each namespace and waits for all, like Exec. The task has no Namespace and no
// unique key. If it has an ID, the tasks have the IDs ID-0, ID-1 and so on; a single one with
// WithMessages has the ID itself. Its program and its files travel only once. See also [View.Step].
func (v *View) Run(ctx context.Context, t Task) ([]*Info, error) {
	var infos []*Info
	report, err := v.Step(ctx, t, StepOptions{Result: func(_ string, info *Info, _ error) { infos = append(infos, info) }})
	if _, ok := errors.AsType[*ViewError](err); ok && infos == nil { // a namespace has kept the step from beginning
		infos = make([]*Info, len(v.names))
	}
	if report != nil {
		for _, notice := range report.Notices {
			warnOnce(notice)
		}
	}
	return infos, err
}
