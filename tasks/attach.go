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

func (t *Task) content() payload.Content {
	f := payload.Content{Program: t.Program.payload(), Shared: t.Shared, Files: t.Files, Grants: t.Grants, Stored: t.shared}
	if t.arguments != nil {
		f.Arguments = t.arguments.large
	}
	if t.Shell || t.Bash {
		f.Scripted, _ = payload.ScriptPrograms(t.Command)
	} else if len(t.Command) > 0 && payload.Travels(t.Command[0]) {
		f.Command = t.Command[0]
	}
	return f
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
	a, err := content.Attachments(ctx)
	a.AddTo(msg)
	return a, err
}

// doTask makes a call that contains msg, the submission of t.
func (c *Client) doTask(ctx context.Context, t *Task, msg *api.Submit, call *api.Call) (*api.Reply, error) {
	// Cells and handlers state no kind, and have no attachments.
	if msg.Kind == "" {
		return c.conn.Do(ctx, call, msg.Wait)
	}
	a, err := c.attach(ctx, t, msg)
	if err != nil {
		return nil, err
	}
	return c.doProgram(ctx, t.Program.payload(), a, msg, call)
}

// doProgram makes a call that contains a submission with attachments. The program can be nil. If
// the task exists with the program as the last release has built it, the call is repeated with
// that.
func (c *Client) doProgram(ctx context.Context, p *payload.Program, a payload.Attachments, msg *api.Submit, call *api.Call) (r *api.Reply, err error) {
	err = p.OrReleased(ctx, func(p *payload.Program) (err error) {
		sent := a.With(p)
		msg.Attached = sent.Message
		r, err = c.farm.Payload.Do(ctx, call, sent.Parcels)
		return err
	})
	if err == nil {
		a.RecordSent(msg.Id)
	}
	return r, err
}

// doTasks makes the calls that submit the tasks of list, in their order. Neighbours with the same
// attachments travel together.
func (c *Client) doTasks(ctx context.Context, list []Task, calls []*api.Call, each func(i int, r *api.Reply)) error {
	attached := func(i int) bool { return calls[i].GetSubmit().Kind != "" }
	for from, to := 0, 0; from < len(list); from = to {
		// Advance to the first task with other attachments.
		for to++; to < len(list) && attached(to) == attached(from) && (!attached(to) || list[to].content().Same(list[from].content())); to++ {
		}
		run, answered := calls[from:to], func(i int, r *api.Reply) { each(from+i, r) }
		var err error
		if attached(from) {
			err = c.doNeighbours(ctx, &list[from], run, answered)
		} else {
			err = c.conn.DoAll(ctx, run, answered)
		}
		switch {
		case err != nil && len(run) < len(calls):
			return fmt.Errorf("from task %d on: %w", from, err)
		case err != nil:
			return err
		}
	}
	return nil
}

// doNeighbours submits tasks that all have the attachments of the first one.
func (c *Client) doNeighbours(ctx context.Context, first *Task, calls []*api.Call, each func(i int, r *api.Reply)) error {
	a, err := c.attach(ctx, first, calls[0].GetSubmit())
	if err != nil {
		return err
	}
	for _, call := range calls[1:] {
		if err := first.Program.payload().CheckTask(ctx, call.GetSubmit()); err != nil {
			return err
		}
		check.FitCall(ctx, first.Program.payload(), call.GetSubmit().Work)
		a.AddTo(call.GetSubmit())
	}
	return c.doAllProgram(ctx, first.Program.payload(), a, calls, each)
}

// doAllProgram is like doProgram for many submissions. After a conflict, only the submissions that
// conflict with existing tasks get the program as the last release has built it.
func (c *Client) doAllProgram(ctx context.Context, p *payload.Program, a payload.Attachments, calls []*api.Call, each func(i int, r *api.Reply)) error {
	return p.OrReleased(ctx, func(tried *payload.Program) error {
		if tried != p { // the second try, with the last release's program
			earlier := a.With(tried).Message
			for _, call := range calls {
				if _, err := c.Get(ctx, call.GetSubmit().Id); err == nil && !c.hasTask(ctx, call) {
					call.GetSubmit().Attached = earlier
				}
			}
		}
		return c.farm.Payload.DoAll(ctx, calls, a.Parcels, each)
	})
}

// hasTask reports whether the existing task with the ID of a submission does the same work.
func (c *Client) hasTask(ctx context.Context, call *api.Call) bool {
	_, err := c.conn.Do(ctx, proto.CloneOf(call), false)
	return err == nil
}

// runAttachedAsync is RunAsync for a program or command.
func (c *Client) runAttachedAsync(ctx context.Context, t *Task, msg *api.Submit, done func(*Info, error)) error {
	a, err := c.attach(ctx, t, msg)
	if err != nil {
		return err
	}
	go func() {
		r, err := c.doProgram(ctx, t.Program.payload(), a, msg, conn.SubmitCall(ctx, msg))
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
