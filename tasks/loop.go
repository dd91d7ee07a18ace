package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/warning"
)

// The farm runs a loop by itself, so the client only opens it, polls its record and reads its
// results. That record is an api.Step with rounds. A poll asks for it without details, which are
// the lists of namespaces and tasks.

// Loop describes a step that the farm repeats, see StepOptions.Rounds.
type Loop struct {
	ID         string
	Namespaces []string
	Work       string // the beginning of its code, or its method
	// State is Running, Succeeded, Failed or Cancelled. A cancelled loop has stopped between two
	// rounds, and can continue unless it was undone.
	State            State
	Rounds, Done     int    // requested and completed rounds
	Stopping         bool   // it stops after the current round
	Agreed           bool   // it has ended because all namespaces have voted for that
	Cells, Messages  int    // unfinished tasks of the current round
	Problem          string // the reason why it does not continue, or empty
	Started, Changed time.Time
	// Failed has up to 100 failed or cancelled tasks of the rounds and their messages, each with a
	// *TaskError.
	Failed []*NamespaceError
	// Steerable means that the loop runs, and that other work can change its variables: such work
	// waits for the end of a round. Steering has a sentence for each of the last 8 changes by such
	// work, with the variables and the round.
	Steerable bool
	Steering  []string
	// RoundWarnings has the first occurrence of each warning of the loop's tasks.
	RoundWarnings []string
	// Value is the newest value of the first namespace's task, or empty. It is JSON, unless it is
	// cut after 100 bytes or JSON cannot represent it. See also Client.LoopValues.
	Value      string
	ValueRound int
	// KeepFiles is as in Task. FileBytes is the size of the files that the farm keeps for
	// Client.LoopFiles, which can lack files of the rounds up to FilesLostRound.
	KeepFiles      bool
	FileBytes      int64
	FilesLostRound int
	// OutputBytes is the space that the farm uses for Client.LoopOutput.
	OutputBytes int64

	// FailedRound is the round in which a failed loop has failed, and otherwise 0.
	FailedRound int

	// The other fields are zero for a loop that can only store after each task. Otherwise Done
	// counts only the stored rounds, which the namespaces show.

	StoreEvery         time.Duration // the present interval
	HasDefaultInterval bool          // StepOptions.StoreEvery was 0
	RunningRound       int           // the newest round that has begun; it falls after a loss
	Storing            bool          // a store is under way
	Stored             time.Time     // when Done has last grown
	Losses             int           // how often the rounds since the last store had to be repeated
	LastLoss           string        // the cause of the newest loss
	StoresBecause      string        // why recent rounds were stored in spite of StoreEvery, or empty
}

func newLoop(record *api.Step) *Loop {
	l := &Loop{ID: record.Id, Namespaces: record.Namespaces, Work: record.Work, State: State(record.State), Rounds: int(record.Rounds), Done: int(record.Done),
		Stopping: record.Stopping, Agreed: record.Agreed, Cells: int(record.Cells), Messages: int(record.Messages), Problem: record.Problem,
		Started: unixTime(record.Began), Changed: unixTime(record.Active)}
	if l.State == Failed {
		l.FailedRound = int(cmp.Or(record.FailedRound, record.Done+1))
	}
	l.readStores(record)
	l.readHistory(record)
	for _, t := range record.Failed {
		l.Failed = append(l.Failed, failureOf("task", t))
	}
	return l
}

// Err returns nil if the loop runs or has succeeded, and otherwise an error with a *TaskError.
func (l *Loop) Err() error {
	switch {
	case l.State != Failed && l.State != Cancelled:
		return nil
	case l.State == Failed && len(l.Failed) > 0:
		return fmt.Errorf("loop %s has failed in round %d%s: %w", l.ID, max(l.FailedRound, l.Done+1), l.droppedRoundsNote(), l.Failed[0])
	}
	reason := &api.TaskError{Kind: "error", Message: l.Problem}
	if l.State == Cancelled {
		reason = &api.TaskError{Kind: "cancelled", Message: cmp.Or(l.Problem, "it was stopped")}
	}
	// Describe the loop as a finished task, to get a *TaskError.
	end := newInfo(&api.Task{Id: l.ID, State: string(l.State), Error: reason})
	return fmt.Errorf("loop %s has completed %d of %d rounds: %w", l.ID, l.Done, l.Rounds, end.Err())
}

// Loop returns the loop with an ID, or ErrNotFound.
func (c *Client) Loop(ctx context.Context, id string) (*Loop, error) {
	record, err := c.findLoop(ctx, id, true /* details */)
	if err != nil {
		return nil, err
	}
	return newLoop(record), nil
}

// findLoop returns the record of a loop, or ErrNotFound.
func (c *Client) findLoop(ctx context.Context, id string, details bool) (*api.Step, error) {
	record, err := c.findStep(ctx, id, details)
	if err == nil && record.GetRounds() == 0 { // a step without rounds is no loop
		return nil, fmt.Errorf("%w: there is no loop %s", ErrNotFound, id)
	}
	return record, err
}

// Loops returns the loops that run, have failed, or were stopped in the last 7 days, the oldest
// first. They lack Failed, the warnings, the value and the figures of files. If their groups have
// several MiB, the older ones also lack their namespaces.
func (c *Client) Loops(ctx context.Context) (list []*Loop, err error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListLoops{ListLoops: &api.ListLoops{}}})
	for _, record := range r.GetLoops().GetLoops() {
		list = append(list, newLoop(record))
	}
	return list, err
}

// FinishedLoops returns the loops that have left Loops, and whose output, values or files the farm
// still keeps. It returns at most 100, first those with the most files, and then those with the
// most output. They lack Failed, the warnings and the value. DropLoop frees their space. Loops that
// have ended below feature level 11 appear only if they have files.
func (c *Client) FinishedLoops(ctx context.Context) (list []*Loop, err error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListLoops{ListLoops: &api.ListLoops{Finished: true}}})
	for _, record := range r.GetLoops().GetFinished() {
		list = append(list, newLoop(record))
	}
	return list, err
}

// WaitLoop waits until a loop has succeeded, failed or stopped, and returns it with its Err. After
// another error it returns the last known state, or nil. watch receives the progress, and can be
// nil.
func (c *Client) WaitLoop(ctx context.Context, id string, watch func(*Loop)) (*Loop, error) {
	record, err := c.findLoop(ctx, id, true /* details */)
	if err != nil {
		return nil, err
	}
	record, err = c.awaitLoop(ctx, record, watch)
	l := newLoop(record)
	return l, cmp.Or(err, l.Err())
}

// awaitLoop follows a loop from a state with details. It returns the last known state, also with an
// error.
func (c *Client) awaitLoop(ctx context.Context, record *api.Step, watch func(*Loop)) (*api.Step, error) {
	for began := time.Now(); State(record.State) == Running; {
		if watch != nil {
			watch(newLoop(record))
		}
		pollPause(ctx, began) // sleeps for a time that grows with the wait
		current, err := c.findLoop(ctx, record.Id, false /* details */)
		if err == nil && State(current.State) != Running { // only the final state needs details
			current, err = c.findLoop(ctx, record.Id, true /* details */)
		}
		if err != nil {
			return record, err
		}
		if State(current.State) == Running { // the answer has no details
			current.Namespaces = record.Namespaces
		}
		record = current
	}
	return record, nil
}

// DropLoop removes a loop with its waiting and failed tasks. The namespaces stay as they are, and
// keep the receipts of its rounds. The error is ErrConflict while a task of the loop runs.
func (c *Client) DropLoop(ctx context.Context, id string) error {
	_, err := c.changeLoop(ctx, id, api.ChangeStep_REMOVE)
	return err
}

func (c *Client) changeLoop(ctx context.Context, id string, change api.ChangeStep_Change) (*api.Step, error) {
	if _, err := c.findLoop(ctx, id, false /* details */); err != nil {
		return nil, err
	}
	return c.changeStep(ctx, id, change)
}

// loop is View.Step with rounds.
func (v *View) loop(ctx context.Context, t Task, o StepOptions) (*StepReport, error) {
	t.ID = cmp.Or(t.ID, NewID())
	if o.Resume != nil {
		if err := v.c.awaitCatchUp(ctx, t.ID); err != nil {
			return nil, err
		}
	}
	record, err := v.openLoop(ctx, t, o)
	if err != nil {
		return nil, err
	}
	// Tell the user at once if the loop continues or is skipped. If the context has no receiver for
	// that notice, it goes into the report.
	untold := slices.DeleteFunc(loopNotices(record), func(notice string) bool { return warning.Tell(ctx, notice) })
	report := &StepReport{ID: t.ID, Notices: untold}
	if !o.Detach {
		record, err = v.c.awaitLoop(ctx, record, o.Watch)
	}
	if err != nil && o.stopsLoop(ctx) {
		record = cmp.Or(v.c.interruptLoop(ctx, t.ID, o.Watch), record)
	}
	report.Loop = newLoop(record)
	report.Notices = append(report.Notices, report.Loop.RoundWarnings...)
	if err != nil {
		return report, err
	}
	for _, failed := range record.Failed {
		// record.Tasks has the task of each namespace, so any other task is a message.
		if !slices.Contains(record.Tasks, failed.Id) {
			report.Messages.Failed = append(report.Messages.Failed, failureOf("message", failed))
		}
	}
	if o.Result != nil && !o.Detach {
		err = v.c.deliverLastRound(ctx, record, o.Resume != nil, o.Result)
	}
	return report, cmp.Or(report.Loop.Err(), err)
}

// awaitCatchUp waits until a loop has reached its failed round again. A failure drops the rounds
// since the last store, and the loop then repeats those before the failed one. Only then can it be
// resumed.
func (c *Client) awaitCatchUp(ctx context.Context, id string) error {
	catchesUp := func() bool {
		record, _ := c.findStep(ctx, id, false /* details */) // the next request has the better error
		return State(record.GetState()) == Running && record.GetFailedRound() != 0
	}
	if !catchesUp() {
		return nil
	}
	warning.Tell(ctx, fmt.Sprintf(`loop %s first repeats the rounds before its failure; "farm task show %[1]s" has the progress`, id))
	for began := time.Now(); catchesUp(); {
		pollPause(ctx, began)
	}
	return ctx.Err()
}

// openLoop creates the loop or continues the existing one, and returns its record with details.
func (v *View) openLoop(ctx context.Context, t Task, o StepOptions) (*api.Step, error) {
	if o.Rounds < 0 || o.Prepare != nil {
		return nil, fmt.Errorf("%w: a loop has a positive number of rounds, and the same task for all namespaces, so no Prepare", ErrInvalid)
	}
	for _, name := range v.names {
		if err := v.c.refuseIfHeld(ctx, name); err != nil {
			return nil, err
		}
	}
	if err := v.refuseSecondLoop(ctx, t.ID, uint64(o.Rounds)); err != nil {
		return nil, err
	}
	q := &api.OpenStep{Id: t.ID, Namespaces: v.names, Resume: o.Resume != nil, Rounds: uint64(o.Rounds), Details: true}
	q.StoreEvery = int64(o.StoreEvery)
	record, err := v.c.openWithTask(ctx, q, t)
	if err != nil && o.stopsLoop(ctx) { // the farm may have the loop
		v.c.interruptLoop(ctx, t.ID, nil)
	}
	if refusal, ok := errors.AsType[*ReplayError](err); ok {
		refusal.Loop = t.ID
		return nil, refusal
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("run loop %s: %w", t.ID, err)
	case record.GetId() == "":
		return nil, fmt.Errorf("%w: loop %s was removed", ErrNotFound, t.ID)
	}
	return record, nil
}

// refuseSecondLoop returns ErrConflict if another loop is in the middle of a round in the view.
// A loop outlives its client. If a user kills a command without --id and starts it again, two loops
// would advance the same namespaces. A finished loop runs nothing, so it is not refused: a
// restarted script must get past its finished loops to reach the running one.
func (v *View) refuseSecondLoop(ctx context.Context, id string, rounds uint64) error {
	messages, err := v.Messages(ctx)
	if err != nil || len(messages.Loops) == 0 || slices.Contains(messages.Loops, id) {
		return err
	}
	record, err := v.c.findStep(ctx, id, false /* details */)
	if runsNothing := record.GetAgreed() || record.GetDone() >= rounds; err != nil || runsNothing {
		return err
	}
	const text = `%w: loop %s is in the middle of a round in these namespaces: to return to it, repeat its command with --id %[2]s; ` +
		`to give it up, use "farm task cancel %[2]s" and then "farm task remove %[2]s"`
	return fmt.Errorf(text, ErrConflict, messages.Loops[0])
}

// loopNotices returns the notice for a call that finds its loop in progress or finished, and nil
// otherwise.
func loopNotices(record *api.Step) []string {
	switch {
	case State(record.State) == Running && record.Done > 0:
		return []string{fmt.Sprintf("loop %s continues after round %d", record.Id, record.Done)}
	case State(record.State) != Succeeded:
		return nil
	}
	const text = "loop %s has already ended after round %d on %s, so it is skipped, and does not run again"
	return []string{fmt.Sprintf(text, record.Id, record.Done, warning.Date(unixTime(cmp.Or(record.RanAt, record.Active))))}
}

// deliverLastRound passes the results of a loop's parts, which are its tasks in the namespaces, to
// a callback: those of the last round after a success, and otherwise the failed ones. It is an
// error if some parts have expired while another still has a value or output, unless isResumed is
// set: the user has then accepted the present state.
func (c *Client) deliverLastRound(ctx context.Context, record *api.Step, isResumed bool, deliver func(string, *Info, error)) (err error) {
	var parts []*stepPart
	for i, id := range record.Tasks {
		if State(record.State) == Succeeded || slices.ContainsFunc(record.Failed, func(t *api.Task) bool { return t.Id == id }) {
			parts = append(parts, &stepPart{namespace: record.Namespaces[i], id: id})
		}
	}
	// Borrow the machinery of a step, which reads the results and passes them on in order.
	collector := &step{c: c}
	collector.drained.L = &collector.mu
	var gone []string // namespaces whose parts have expired
	hasOutput := false
	collector.options.Result = func(namespace string, info *Info, readErr error) {
		switch {
		case info != nil:
			hasOutput = hasOutput || info.size() > 0
			if info.ResultGone {
				err = info.Err()
			}
			deliver(namespace, info, info.Err())
		case errors.Is(readErr, ErrNotFound): // a loop is kept for longer than its parts
			gone = append(gone, namespace)
		default:
			err = readErr
		}
	}
	collector.collect(parts, func(part *stepPart) {
		part.info, part.err = c.Get(ctx, part.id)
		part.decided = true
	})
	if isPartial := len(gone) > 0 && hasOutput; isPartial && !isResumed {
		return fmt.Errorf("%w: farm no longer keeps the last results of loop %s in %s", ErrNotFound, record.Id, warning.SomeNames(gone))
	}
	return err
}
