package tasks

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/payload"
)

// The attachments of a task are its program and its shared files. This file submits tasks that have
// them: it hashes the attachments, and uploads those that the farm lacks.
//
// An earlier call with the last release of farm can have created the same task, but has then built
// other bytes from the same source. So after a conflict, a submission is repeated with the program
// as that release builds it.

// MaxBundle is a size in bytes that farm always accepts for the shared files of a program or
// command together, for the files of one input, and for the files that one task creates. The limit
// for each of them is higher: 16 GiB.
const MaxBundle = bundle.MaxSmallBytes

// SuppliedFile is a file that a program supplies itself. See Map.Supplied.
type SuppliedFile struct {
	Content    *io.SectionReader
	Executable bool
}

// Transfers counts the programs and files that a client has moved.
type Transfers struct {
	// ToSend is the number of bytes that the calls so far have to send. Sent is the part that the
	// farm has, whether it needed them or had them before.
	Sent, ToSend int64
	// Waiting is the reason why the farm accepts no more bytes at present. It is usually empty.
	Waiting string
	// SavedFiles and SavedBytes count the created files that the client has written into folders.
	SavedFiles, SavedBytes int64
}

// Transfers returns the present counts, for example for a progress bar. It makes no request.
func (c *Client) Transfers() (t Transfers) { return Transfers(c.farm.Payload.Counts()) }

// content describes what must travel with the task as its attachments.
func (t *Task) content() payload.Content {
	content := payload.Content{Program: t.Program.payload(), Shared: t.Shared, Files: t.Files, Grants: t.Grants, Stored: t.shared}
	if t.arguments != nil {
		content.Arguments = t.arguments.large
	}
	// The executables that a command names by relative paths travel too.
	if t.Shell || t.Bash {
		content.Scripted, _ = payload.ScriptPrograms(t.Command)
	} else if len(t.Command) > 0 && payload.Travels(t.Command[0]) {
		content.Command = t.Command[0]
	}
	return content
}

// attach adds the attachments of a program or command to its submission.
func (c *Client) attach(ctx context.Context, t *Task, msg *api.Submit) (payload.Attachments, error) {
	if err := t.Program.payload().CheckTask(ctx, msg); err != nil {
		return payload.Attachments{}, err
	}
	// Refuses a receiver that stores a harmful sync.Once.
	if err := c.checkOnces(ctx, t.Program, msg); err != nil {
		return payload.Attachments{}, err
	}
	check.FitCall(ctx, t.Program.payload(), msg.Work)
	content := t.content()
	// The task of a schedule has no ID, and must stay the same when a checkout changes the times of
	// its files.
	content.Attributes = msg.Id != ""
	attachments, err := content.Attachments(ctx)
	attachments.AddTo(msg)
	return attachments, err
}

// sendSubmission makes a call that contains msg, the submission of t.
func (c *Client) sendSubmission(ctx context.Context, t *Task, msg *api.Submit, call *api.Call) (*api.Reply, error) {
	// Cells and handlers state no kind, and have no attachments.
	if msg.Kind == "" {
		return c.conn.Do(ctx, call, msg.Wait)
	}
	attachments, err := c.attach(ctx, t, msg)
	if err != nil {
		return nil, err
	}
	return c.doWithAttachments(ctx, t.Program.payload(), attachments, msg, call)
}

// doWithAttachments makes a call that contains a submission with attachments. The program can be
// nil. If the task exists with the program as the last release has built it, the call is repeated
// with that.
func (c *Client) doWithAttachments(ctx context.Context, program *payload.Program, attachments payload.Attachments, msg *api.Submit, call *api.Call) (r *api.Reply, err error) {
	err = program.OrReleased(ctx, func(program *payload.Program) (err error) {
		sent := attachments.With(program)
		msg.Attached = sent.Message
		r, err = c.farm.Payload.Do(ctx, call, sent.Parcels)
		return err
	})
	if err == nil {
		attachments.RecordSent(msg.Id)
	}
	return r, err
}

// sendSubmissions makes the calls that submit the tasks of a list, in their order. Consecutive
// tasks with the same attachments form a batch, and travel together.
func (c *Client) sendSubmissions(ctx context.Context, list []Task, calls []*api.Call, onReply func(i int, r *api.Reply)) error {
	hasAttachments := func(i int) bool { return calls[i].GetSubmit().Kind != "" }
	sameAttachments := func(i, j int) bool {
		if hasAttachments(i) != hasAttachments(j) {
			return false
		}
		return !hasAttachments(i) || list[i].content().Same(list[j].content())
	}
	for from := 0; from < len(list); {
		to := from + 1
		for to < len(list) && sameAttachments(to, from) {
			to++
		}
		batch, offset := calls[from:to], from
		onBatchReply := func(i int, r *api.Reply) { onReply(offset+i, r) }
		var err error
		if hasAttachments(from) {
			err = c.doWithSameAttachments(ctx, &list[from], batch, onBatchReply)
		} else {
			err = c.conn.DoAll(ctx, batch, onBatchReply)
		}
		switch {
		case err != nil && len(batch) < len(calls):
			return fmt.Errorf("from task %d on: %w", from, err)
		case err != nil:
			return err
		}
		from = to
	}
	return nil
}

// doWithSameAttachments submits tasks that all have the attachments of the first one.
func (c *Client) doWithSameAttachments(ctx context.Context, first *Task, calls []*api.Call, onReply func(i int, r *api.Reply)) error {
	attachments, err := c.attach(ctx, first, calls[0].GetSubmit())
	if err != nil {
		return err
	}
	for _, call := range calls[1:] {
		if err := first.Program.payload().CheckTask(ctx, call.GetSubmit()); err != nil {
			return err
		}
		check.FitCall(ctx, first.Program.payload(), call.GetSubmit().Work)
		attachments.AddTo(call.GetSubmit())
	}
	return c.doAllWithAttachments(ctx, first.Program.payload(), attachments, calls, onReply)
}

// doAllWithAttachments is like doWithAttachments for many submissions. After a conflict, only the
// submissions that conflict with existing tasks get the program as the last release has built it.
func (c *Client) doAllWithAttachments(ctx context.Context, program *payload.Program, attachments payload.Attachments, calls []*api.Call, onReply func(i int, r *api.Reply)) error {
	return program.OrReleased(ctx, func(tried *payload.Program) error {
		if tried != program { // the second try, with the last release's program
			released := attachments.With(tried).Message
			for _, call := range calls {
				if _, err := c.Get(ctx, call.GetSubmit().Id); err == nil && !c.hasTask(ctx, call) {
					call.GetSubmit().Attached = released
				}
			}
		}
		return c.farm.Payload.DoAll(ctx, calls, attachments.Parcels, onReply)
	})
}

// hasTask reports whether the existing task with the ID of a submission does the same work. It
// repeats the submission, which the farm refuses if the work differs.
func (c *Client) hasTask(ctx context.Context, call *api.Call) bool {
	_, err := c.do(ctx, proto.CloneOf(call))
	return err == nil
}

// runAttachedAsync is RunAsync for a program or command.
func (c *Client) runAttachedAsync(ctx context.Context, t *Task, msg *api.Submit, done func(*Info, error)) error {
	attachments, err := c.attach(ctx, t, msg)
	if err != nil {
		return err
	}
	go func() {
		r, err := c.doWithAttachments(ctx, t.Program.payload(), attachments, msg, conn.SubmitCall(ctx, msg))
		if err == nil {
			err = checkKeyOwner(msg, r.GetTask())
		}
		if err != nil {
			done(nil, fmt.Errorf("run %s: %w", msg.Id, err))
			return
		}
		info, err := c.awaitFinal(ctx, r.GetTask())
		done(markDuplicate(msg, info), err)
	}()
	return nil
}
