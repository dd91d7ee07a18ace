package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
)

// A step runs one task, its part, in each namespace of a view. The parts can send messages, which
// are tasks too. This file waits for those messages, and reports their failures and files.

// messageChoice says whether the steps of a view include their messages.
type messageChoice int

const (
	// messagesOfGroups is the default: a step includes its messages only in several namespaces, and
	// only if the token may see them.
	messagesOfGroups messageChoice = iota
	withMessages
	withoutMessages
)

// WithMessages returns a view whose steps include their messages, also in a single namespace. In
// several namespaces, that is the default. Exec, Run, Step and CallEach then end only when the
// subtasks of their tasks have ended, and the subtasks of those. They fail if one has failed or was
// cancelled. They wait neither for timers, which are subtasks with a delay or a start time, nor for
// the messages of other steps.
//
// A step cannot wait if it is detached, belongs to a job, or has a token with RoleCall. By default,
// it then ends with its tasks. This view refuses such a step instead, and also one with a Keep
// below 7 days.
func (v *View) WithMessages() *View {
	copied := *v
	copied.messages = withMessages
	return &copied
}

// WithoutMessages returns a view whose steps end with their own tasks, while their messages
// continue. It suits messages that wait for a later step, and objects that never stop sending. The
// rounds of a loop always include their messages.
func (v *View) WithoutMessages() *View {
	copied := *v
	copied.messages = withoutMessages
	return &copied
}

func (v *View) includesMessages() bool {
	return v.messages == withMessages || (v.messages == messagesOfGroups && len(v.names) > 1)
}

// maySkipMessages reports whether a step goes on after an error, because its token may not see
// messages.
func (v *View) maySkipMessages(err error) bool {
	return v.messages != withMessages && errors.Is(err, ErrDenied)
}

// Messages describes the messages of a step, or those to some namespaces.
type Messages struct {
	Due int // unfinished messages of a step; from View.Messages, the namespaces in which one runs or waits for its turn
	// Failed has up to 100 failed or cancelled messages, each with its receiver and a *TaskError.
	// The receiver is "?" if there is none, or if the farm does not tell it.
	Failed []*NamespaceError
	// Cells is the number of namespaces in which the task of a step is unfinished. Loops has the
	// IDs of the loops that are in the middle of a round there. Only View.Messages sets them.
	Cells int
	Loops []string
	// HalfRounds has those of Loops whose readers can see a part of that round, for example because
	// the loop has failed.
	HalfRounds []string
	steerable  []string // those of Loops that let other work wait for the end of a round
	// StoredRounds has Loop.Done for the IDs in Loops that run with StepOptions.StoreEvery.
	StoredRounds map[string]int
	// Files has the messages of a step that have created files within its group, by receiver and
	// then in the order in which they ran. Each has only ID, Namespace, State, CreatedBytes and
	// Discarded. Client.SaveFiles writes their files.
	Files []*Info

	blocked int // those of Due that wait in farm.Wait
}

// maxFailedMessages is the greatest length of Messages.Failed.
const maxFailedMessages = 100

// Messages tells whether the variables of the view may lack the effects of messages. Call it before
// you read them. It returns the newest failed message of each namespace. Timers and unfinished
// calls of deployed methods do not count.
func (v *View) Messages(ctx context.Context) (Messages, error) {
	return v.c.listMessages(ctx, v.names, v.stale, func(part []string) *api.ListMessages { return &api.ListMessages{Namespaces: part} })
}

// messagesFrom returns the messages of finished tasks. The requests see different moments, but a
// task without unfinished messages gets no new ones.
func (c *Client) messagesFrom(ctx context.Context, ids []string) (Messages, error) {
	return c.listMessages(ctx, ids, false /* stale */, func(part []string) *api.ListMessages { return &api.ListMessages{Origins: part} })
}

// listMessages asks for the messages of many namespaces or tasks, with one request for each page of
// names, and adds up the answers.
func (c *Client) listMessages(ctx context.Context, names []string, stale bool, request func([]string) *api.ListMessages) (Messages, error) {
	var all Messages
	for part := range slices.Chunk(names, maxPage) {
		r, err := c.do(ctx, &api.Call{Stale: stale, Op: &api.Call_ListMessages{ListMessages: request(part)}})
		if err != nil {
			return Messages{}, fmt.Errorf("ask for messages: %w", err)
		}
		all.Due += int(r.GetMessages().GetDue())
		all.blocked += int(r.GetMessages().GetBlocked())
		failed := r.GetMessages().GetFailed()
		for _, t := range failed[:min(len(failed), maxFailedMessages-len(all.Failed))] {
			all.Failed = append(all.Failed, failureOf("message", t))
		}
		all.Cells += int(r.GetMessages().GetCells())
		all.Loops = append(all.Loops, r.GetMessages().GetLoops()...)
		all.addSteering(r.GetMessages()) // fills HalfRounds and steerable
		all.addStoredRounds(r.GetMessages().GetStoredRounds())
	}
	slices.Sort(all.Loops)
	all.Loops = slices.Compact(all.Loops)
	return all, nil
}

// failureOf returns the error of a failed task of a step. The noun begins its text.
func failureOf(noun string, t *api.Task) *NamespaceError {
	reason := fmt.Errorf("%s %s: %w", noun, cmp.Or(t.Id, "?"), newInfo(t).Err())
	return &NamespaceError{cmp.Or(t.Namespace, "?"), reason}
}

// senders returns the IDs of the step's tasks that may have sent messages, and reports whether all
// tasks have succeeded.
func (s *step) senders() (ids []string, allSucceeded bool) {
	allSucceeded = true
	for _, part := range s.all {
		switch {
		case part.outcome != partChanged:
			allSucceeded = false
		case !part.sentNothing: // sentNothing is false if the task may have sent messages
			ids = append(ids, part.id)
		}
	}
	return ids, allSucceeded
}

// reportMessages waits for the messages of a step, and adds them to its report. Without a sender,
// it makes no request.
func (s *step) reportMessages(ctx context.Context, v *View, report *StepReport) (err error) {
	ids, allSucceeded := s.senders()
	report.Messages, err = s.awaitMessages(ctx, ids, allSucceeded)
	if v.maySkipMessages(err) {
		if s.times.sender != "" { // a task has sent messages
			const text = "step %s has not waited for its messages, because its token may not see messages"
			report.Notices = append(report.Notices, fmt.Sprintf(text, report.ID))
		}
		return nil
	}
	mayHaveFiles := len(ids) > 0 && (s.task.Call != "" || s.options.Prepare != nil) // cells create no files
	if err == nil && mayHaveFiles {
		report.Messages.Files, err = s.c.messagesWithFiles(ctx, &api.ListMessages{FilesOfStep: report.ID})
	}
	return err
}

// awaitMessages waits for the end of the messages of some tasks. Unless allSucceeded is set, it
// returns their present state without waiting. With an error, it returns their last known state.
func (s *step) awaitMessages(ctx context.Context, ids []string, allSucceeded bool) (last Messages, err error) {
	began := time.Now()
	wait := messageWait{step: s.task.ID, began: began, lastRunnable: began}
	for ; ; pollPause(ctx, began) {
		current, err := s.c.messagesFrom(ctx, ids)
		if err != nil {
			return last, err
		}
		// A message can wait for a namespace in which the step has failed, and would then hide that
		// failure for ever.
		if current.Due == 0 || !allSucceeded {
			return current, nil
		}
		last = current
		s.reportProgress(0, current)
		if text := wait.nextNotice(current, time.Now()); text != "" {
			warnUser(ctx, "%s; --messages=false (WithoutMessages) waits only for the parts", text)
		}
	}
}

// Times after which a step explains why it does not end.
const (
	blockedGracePeriod = time.Second      // all its remaining messages wait in farm.Wait
	messageGracePeriod = 30 * time.Second // they have outlasted the parts, as those of objects that never stop sending do
)

// messageWait follows the messages of a step after the end of its parts.
type messageWait struct {
	step                  string
	began                 time.Time
	lastRunnable          time.Time // the last moment at which a message could run
	toldBlocked, toldLong bool
}

// nextNotice returns a reason for the wait that the user has not heard yet, or "".
func (w *messageWait) nextNotice(m Messages, now time.Time) string {
	if m.blocked < m.Due {
		w.lastRunnable = now
	}
	if w.toldBlocked { // nothing further to tell
		return ""
	}
	switch {
	case now.Sub(w.lastRunnable) >= blockedGracePeriod:
		w.toldBlocked = true
		return fmt.Sprintf("all remaining messages of step %s (%d) wait in farm.Wait, so the step ends only after other work has released them", w.step, m.Due)
	case !w.toldLong && now.Sub(w.began) >= messageGracePeriod:
		w.toldLong = true
		return fmt.Sprintf("the parts of step %s have ended, and it still waits for messages (%d)", w.step, m.Due)
	}
	return ""
}

// messagesWithFiles returns all messages for which a request with FilesOfStep or FilesOfPart asks.
func (c *Client) messagesWithFiles(ctx context.Context, q *api.ListMessages) (list []*Info, err error) {
	for {
		r, err := c.do(ctx, &api.Call{Op: &api.Call_ListMessages{ListMessages: q}})
		if err != nil {
			return nil, fmt.Errorf("ask for the files of messages: %w", err)
		}
		for _, t := range r.GetMessages().GetWithFiles() {
			list = append(list, newInfo(t))
		}
		next := r.GetMessages().GetNextFiles()
		if len(next) == 0 {
			return list, nil
		}
		q = &api.ListMessages{FilesOfStep: q.FilesOfStep, FilesOfPart: q.FilesOfPart, FilesFrom: next}
	}
}

// saveFilesOfMessages writes the files of the messages that a task's step has delivered to its
// namespace so far.
func (c *Client) saveFilesOfMessages(ctx context.Context, t *api.Task, dir string) error {
	// Only a client's task in a namespace can belong to a step.
	if mayBePart := t.Namespace != "" && t.Parent == "" && t.Job == ""; !mayBePart {
		return nil
	}
	messages, err := c.messagesWithFiles(ctx, &api.ListMessages{FilesOfPart: t.Id})
	for _, m := range messages {
		if canSaveMoreAfter(err) && m.CreatedBytes > 0 {
			err = cmp.Or(c.SaveFiles(ctx, m.ID, dir), err)
		}
	}
	return err
}
