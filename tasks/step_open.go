package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
)

// A step runs one task, its part, in each namespace of a view. Before it submits the parts, the
// client opens a record of the step in the farm. With it, the farm holds back messages until the
// parts have run, and a repeated command learns where the step has already succeeded. The record
// expires, but each namespace keeps a receipt of a named step.
//
// There are four cases: a step with a generated ID is new, a named step may exist, a resumed step
// must exist, and some steps, such as those of a job, do without a record.

// opening is the request that creates the record of a step.
type opening struct {
	answered chan struct{}
	err      error // read it after answered is closed
}

// open gives a step its record in the farm, or prepares it to do without one.
func (s *step) open(ctx context.Context, v *View) error {
	q := &api.OpenStep{Id: s.task.ID, Namespaces: v.names, Messages: v.messages == withMessages, Resume: s.options.Resume != nil, Details: s.mayExist}
	switch {
	case s.task.Job != "":
		return s.beginUnrecorded(ctx, v)
	case !s.mayExist: // the ID is generated
		return v.failEach(s.openNew(ctx, q))
	case q.Resume:
		return s.resume(ctx, v, q)
	}
	return s.openNamed(ctx, v, q)
}

// failEach returns a *ViewError with the same error for each namespace, or nil for nil.
func (v *View) failEach(err error) error {
	if err == nil {
		return nil
	}
	return v.each(func(int, *Namespace) error { return err })
}

func openStepCall(q *api.OpenStep) *api.Call { return &api.Call{Op: &api.Call_OpenStep{OpenStep: q}} }

// openNew opens a step with a generated ID. It does not wait for the answer, so that the record and
// the parts can share a log entry.
func (s *step) openNew(ctx context.Context, q *api.OpenStep) error {
	s.opening = &opening{answered: make(chan struct{})}
	_, err := s.c.conn.Start(ctx, openStepCall(q), false /* long */, func(_ *api.Reply, err error) {
		s.opening.err = err
		close(s.opening.answered)
	})
	s.isRecorded = true
	return err
}

// submitPart submits a task of the step. If that overtakes the request of openNew, it tries again.
func (s *step) submitPart(ctx context.Context, t *Task, msg *api.Submit) (*api.Reply, error) {
	if s.isRecorded {
		msg.Step = s.task.ID
	}
	r, err := s.c.sendSubmission(ctx, t, msg, conn.SubmitCall(ctx, msg))
	if s.opening == nil || !errors.Is(err, ErrNotFound) {
		return r, err
	}
	select {
	case <-s.opening.answered:
	case <-ctx.Done():
		return nil, conn.ContextError(ctx)
	}
	msg = proto.CloneOf(msg) // the connection can still hold the first request
	if refusesRecord(s.opening.err) {
		msg.Step = ""
	} else if s.opening.err != nil {
		return nil, s.opening.err
	}
	return s.c.sendSubmission(ctx, t, msg, conn.SubmitCall(ctx, msg))
}

// refusesRecord reports whether a step must do without a record: its token has RoleCall, or does
// not apply to all names, or a name is invalid. Each part then gets its own answer.
func refusesRecord(err error) bool { return errors.Is(err, ErrDenied) || errors.Is(err, ErrInvalid) }

// openNamed opens a step that may exist.
func (s *step) openNamed(ctx context.Context, v *View, q *api.OpenStep) error {
	r, err := s.c.do(ctx, openStepCall(q))
	switch {
	case refusesRecord(err):
		return s.beginUnrecorded(ctx, v)
	case err == nil && r.GetStep().GetId() == "": // tasks without a step have the IDs of its parts
		return s.beginAmongTasks(ctx, v)
	case replayRefusal(err) != nil:
		return err
	case errors.Is(err, ErrConflict): // if the view has moved, the error lists the namespaces concerned
		return cmp.Or(s.checkEarlierTasks(ctx, v), err)
	case err != nil:
		return v.failEach(err)
	}
	s.adoptRecord(r.GetStep())
	return nil
}

// beginAmongTasks prepares a step without a record, some of whose tasks exist.
func (s *step) beginAmongTasks(ctx context.Context, v *View) error {
	err := s.beginUnrecorded(ctx, v)
	// Without the first task, beginUnrecorded has not looked for the others.
	if err == nil && s.all[0].ranAt == 0 {
		_ = s.checkEarlierTasks(ctx, v) // the submissions report the conflicts
	}
	return err
}

// replayRefusal returns the refusal in an error if Resume can overcome it, and otherwise nil.
func replayRefusal(err error) *ReplayError {
	if e, ok := errors.AsType[*ReplayError](err); ok && !e.Edited {
		return e
	}
	return nil
}

// resume opens a step again, after it has checked that Resume leaves out no failed namespace.
func (s *step) resume(ctx context.Context, v *View, q *api.OpenStep) error {
	record, err := s.c.findStep(ctx, q.Id, true /* details */)
	switch {
	case err != nil && !refusesRecord(err):
		return err
	case record == nil && len(s.parts) == len(s.all): // no record, and Resume names all namespaces
		return s.openNamed(ctx, v, q)
	case record == nil && err == nil: // the record has expired
		return s.resumeFromReceipts(ctx, v, q)
	case record == nil: // the token may not have a record
		return s.beginUnrecorded(ctx, v)
	case !record.Undone && record.Rounds == 0: // the farm itself checks an undone step or a loop
		s.adoptRecord(record)
		if err := s.checkEarlierTasks(ctx, v); err != nil {
			return err
		}
	}
	return s.reopen(ctx, v, q)
}

// resumeFromReceipts resumes a step whose record has expired. Only its receipts can tell where it
// has succeeded. A request without Resume reads them: it restores the record, or its refusal names
// the missing parts.
func (s *step) resumeFromReceipts(ctx context.Context, v *View, q *api.OpenStep) error {
	withoutResume := &api.OpenStep{Id: q.Id, Namespaces: q.Namespaces, Messages: len(s.all) == 1, Details: true}
	r, err := s.c.do(ctx, openStepCall(withoutResume))
	if refusal := replayRefusal(err); refusal != nil {
		for _, part := range s.all {
			// Resume leaves out a namespace in which the step has not succeeded.
			if part.isLeftOut() && slices.Contains(refusal.Resume, part.namespace) {
				return err
			}
		}
		s.isRecorded = true
		return s.reopen(ctx, v, q)
	}
	if r.GetStep().GetId() == "" { // the parts report the error, if there is one
		return s.beginUnrecorded(ctx, v)
	}
	s.adoptRecord(r.GetStep())
	if err := s.checkEarlierTasks(ctx, v); err != nil {
		_, _ = s.c.changeStep(ctx, q.Id, api.ChangeStep_SEAL) // otherwise the farm stops waiting for its parts after a minute
		return err
	}
	return s.reopen(ctx, v, q)
}

// reopen sends the request of a resumed step. If the step waits for its messages, the request has
// the task, whose program and options the failed messages get for their next run.
func (s *step) reopen(ctx context.Context, v *View, q *api.OpenStep) error {
	if !v.includesMessages() {
		r, err := s.c.do(ctx, openStepCall(q))
		s.takeIDs(r.GetStep())
		return err
	}
	t := s.task
	if t.Source == "" && t.Call == "" { // Prepare supplies the code, which messages do not need
		t.Source, t.Program = "0", nil // a cell that does nothing
	}
	record, err := s.c.openWithTask(ctx, q, t)
	s.takeIDs(record)
	return err
}

// openWithTask sends a request with a task, its program and its files.
func (c *Client) openWithTask(ctx context.Context, q *api.OpenStep, t Task) (record *api.Step, err error) {
	t.Namespace = q.Namespaces[0]
	if q.Task, err = t.request(false /* wait */); err != nil {
		return nil, err
	}
	r, err := c.sendSubmission(ctx, &t, q.Task, openStepCall(q))
	return r.GetStep(), err
}

// adoptRecord takes the IDs of the tasks from the record, and marks the parts that have succeeded
// in earlier calls.
func (s *step) adoptRecord(record *api.Step) {
	s.isRecorded = true
	s.isRepeated = len(record.Succeeded) > 0 && record.RanAt == 0 // RanAt is 0 if the step has no receipts
	s.takeIDs(record)
	for _, position := range record.Succeeded {
		if int(position) < len(s.all) && s.all[position].namespace == record.Namespaces[position] {
			s.all[position].ranAt = cmp.Or(record.RanAt, record.Began)
		} else if record.Tasks[position] == s.task.ID && len(s.all) == 1 {
			// The step began as a single task with its own ID, and its view has grown since.
			s.all[0].ranAt = cmp.Or(record.RanAt, record.Began)
		}
	}
}

// takeIDs gives the ID of the step itself to the part whose task has that ID in the record. A step
// that began in one namespace has such a task. All other IDs follow from their positions. The
// record can be nil.
func (s *step) takeIDs(record *api.Step) {
	position := slices.Index(record.GetTasks(), s.task.ID)
	if position < 0 {
		return
	}
	for _, part := range s.all {
		if part.namespace == record.Namespaces[position] {
			part.id = s.task.ID
		}
	}
}

// missingPartTimeout is the time for which messages wait for a part that the client has not
// submitted.
const missingPartTimeout = time.Minute

// warnIfOvertaken adds a notice if messages have run before a part. The farm permits that only
// after a failure, or after missingPartTimeout. A step with receipts holds its messages back
// instead.
func (s *step) warnIfOvertaken(ctx context.Context, began time.Time) {
	// Round(0) uses the wall clock, which also counts a suspension of the machine.
	isLate := s.isRepeated || time.Since(began.Round(0)) >= missingPartTimeout
	if !s.isRecorded || !isLate {
		return
	}
	record, _ := s.c.findStep(ctx, s.task.ID, true /* details */) // the results of the parts report a farm that does not answer
	if len(record.GetOvertaken()) > 0 && record.RanAt == 0 {
		s.notices = append(s.notices, fmt.Sprintf("warning: in %s, messages of step %s have run before the step's own task, which sees their changes",
			someNamespaces(record, record.Overtaken), record.Id))
	}
}

// someNamespaces names the first namespaces at some positions of a step, and counts the others.
func someNamespaces(record *api.Step, positions []uint32) string {
	names := make([]string, len(positions))
	for i, position := range positions {
		names[i] = record.Namespaces[position]
	}
	return warning.SomeNames(names)
}

// seal tells the farm if the submissions of some parts have failed, so that the messages of the
// step stop waiting for these parts.
func (s *step) seal(ctx context.Context) {
	mayLackPart := func(part *stepPart) bool {
		_, hasEnded := errors.AsType[*TaskError](part.err)
		return part.err != nil && !hasEnded && !errors.Is(part.err, ErrUnavailable)
	}
	if !s.isRecorded || !slices.ContainsFunc(s.parts, mayLackPart) {
		return
	}
	sealCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sealTime)
	defer cancel()
	_, _ = s.c.changeStep(sealCtx, s.task.ID, api.ChangeStep_SEAL) // otherwise the farm stops waiting after a minute
}

// reportInterruption tells the farm that this call is about to cancel its parts, so that a repeated
// call with the same ID runs them again.
func (s *step) reportInterruption(ctx context.Context) {
	if !s.isRecorded || !s.mayExist {
		return
	}
	_, _ = s.c.changeStep(ctx, s.task.ID, api.ChangeStep_INTERRUPT) // after an error, the repeated call reports the cancelled parts
}

func (c *Client) changeStep(ctx context.Context, id string, change api.ChangeStep_Change) (*api.Step, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ChangeStep{ChangeStep: &api.ChangeStep{Id: id, Change: change}}})
	return r.GetStep(), err
}

// findStep returns the record of a step, or nil if there is none.
func (c *Client) findStep(ctx context.Context, id string, details bool) (record *api.Step, err error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetStep{GetStep: &api.GetStep{Id: id, Details: details}}})
	if r.GetStep().GetId() != "" {
		record = r.GetStep()
	}
	return record, err
}

// checkEarlierTasks returns a *ViewError with the results of checkEarlierTask, or nil.
func (s *step) checkEarlierTasks(ctx context.Context, v *View) error {
	return v.each(func(i int, _ *Namespace) error { return s.checkEarlierTask(ctx, s.all[i]) })
}

// checkEarlierTask returns an error if the positions in the view have moved, which would give a
// namespace a second task. It also returns one if Resume leaves out a part whose task has not
// succeeded. A missing task passes if a short Keep can have let it expire.
func (s *step) checkEarlierTask(ctx context.Context, part *stepPart) error {
	isLeftOut := part.isLeftOut()
	t, err := s.c.findTask(ctx, part.id)
	switch {
	case err != nil:
		return err
	case t == nil && isLeftOut && part.ranAt == 0 && !s.task.expiresEarly():
		return fmt.Errorf("%w: there is no task %s: check the ID of the step, or add the namespace to --resume (Resume) "+
			"if the step has not run there", ErrNotFound, part.id)
	case t == nil: // the task does not exist yet, or has expired
		return nil
	case t.Namespace != part.namespace:
		return fmt.Errorf("%w: %s, but belongs to %s: name the namespaces as the step did, and %s",
			ErrConflict, warning.ExistingID("task", part.id, t.State), t.Namespace, warning.AnotherID)
	case isLeftOut && State(t.State) != Succeeded:
		return fmt.Errorf("%w: the step has not succeeded here either: add the namespace to --resume (Resume)", ErrInvalid)
	case State(t.State) == Succeeded:
		part.ranAt, part.earlierOrder = cmp.Or(t.RanAt, t.Finished), t.Order
	}
	return nil
}

// findTask returns a task without its large result, or nil if there is none.
func (c *Client) findTask(ctx context.Context, id string) (*api.Task, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}})
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return r.GetTask(), err
}
