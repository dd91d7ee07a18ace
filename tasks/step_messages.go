package tasks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"farm/api"
)

// WithMessages returns a view whose steps include their messages. Exec, Run, Step and CallEach then end only when the subtasks
// of their tasks have ended, and the subtasks of those. They fail if one has failed or was cancelled. They wait neither for
// timers, which are subtasks with a delay or a start time, nor for the messages of other steps.
func (v *View) WithMessages() *View {
	w := *v
	w.messages = true
	return &w
}

// Messages describes the messages of a step, or those to some namespaces.
type Messages struct {
	Due int // unfinished messages of a step; from View.Messages, the namespaces in which one runs or waits for its turn
	// Failed has up to 100 failed or cancelled messages, each with its receiver and a *TaskError. The receiver is "?" if there
	// is none, or if the farm does not tell it.
	Failed []*NamespaceError
	// Cells is the number of namespaces in which the task of a step is unfinished. Loops has the IDs of the loops
	// that are in the middle of a round there. Only View.Messages sets them.
	Cells int
	Loops []string
	// StoredRounds has Loop.Done for the IDs in Loops that run with StepOptions.StoreEvery.
	StoredRounds map[string]int
}

// maxFailedMessages is the greatest length of Messages.Failed.
const maxFailedMessages = 100

// Messages tells whether the variables of the view may lack the effects of messages. Call it before you read them. It
// returns the newest failed message of each namespace. Timers and unfinished calls of deployed methods do not count.
func (v *View) Messages(ctx context.Context) (Messages, error) {
	return v.c.listMessages(ctx, v.names, v.stale, func(part []string) *api.ListMessages { return &api.ListMessages{Namespaces: part} })
}

// messagesFrom returns the messages of finished tasks. The requests see different moments, but a task without
// unfinished messages gets no new ones.
func (c *Client) messagesFrom(ctx context.Context, ids []string) (Messages, error) {
	return c.listMessages(ctx, ids, false, func(part []string) *api.ListMessages { return &api.ListMessages{Origins: part} })
}

func (c *Client) listMessages(ctx context.Context, names []string, stale bool, request func([]string) *api.ListMessages) (Messages, error) {
	var all Messages
	for part := range slices.Chunk(names, maxPage) {
		r, err := c.conn.Do(ctx, &api.Call{Stale: stale, Op: &api.Call_ListMessages{ListMessages: request(part)}}, false)
		if err != nil {
			return Messages{}, fmt.Errorf("ask for messages: %w", err)
		}
		all.Due += int(r.GetMessages().GetDue())
		failed := r.GetMessages().GetFailed()
		for _, t := range failed[:min(len(failed), maxFailedMessages-len(all.Failed))] {
			all.Failed = append(all.Failed, failureOf("message", t))
		}
		all.Cells += int(r.GetMessages().GetCells())
		all.Loops = append(all.Loops, r.GetMessages().GetLoops()...)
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

// senders returns the IDs of the step's tasks that have succeeded. Only those have sent messages.
func (s *step) senders() (ids []string) {
	for _, p := range s.all {
		if p.outcome == partChanged {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// awaitMessages waits for the end of the step's messages. With an error, it returns their last known state.
func (s *step) awaitMessages(ctx context.Context) (last Messages, err error) {
	ids := s.senders()
	for began := time.Now(); ; pause(ctx, began) {
		now, err := s.c.messagesFrom(ctx, ids)
		if err != nil {
			return last, err
		}
		// A message can wait for a namespace in which the step has failed, and would then hide that failure for ever.
		if now.Due == 0 || len(ids) < len(s.all) {
			return now, nil
		}
		last = now
		s.progress(0, now)
	}
}
