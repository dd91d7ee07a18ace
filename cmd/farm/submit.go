package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"farm/tasks"
)

// submitOptions are the flags and arguments of "farm submit".
type submitOptions struct {
	taskOptions
	afterAll, afterAny, afterFinished bool // at most one is the condition for --after

	addr   string
	detach bool
	json   bool
}

func (a *app) submitCommand() *cli.Command {
	var o submitOptions
	return &cli.Command{
		Name:      "submit",
		Usage:     "run Go code as a task, and print its result",
		UsageText: "farm submit [flags] FILE.go | -c CODE | - | --handler NAME",
		Description: "Wait for the task. Print its output, and then the value of the last expression as JSON. Without --ns the code " +
			"starts without variables, and farm keeps none of them. With --handler the task calls a compiled function of your own worker " +
			"(docs/handlers.md), and waits until a worker offers it. Ctrl-C cancels the task.",
		Flags: a.clientFlags(o.flags()...),
		Action: func(c *cli.Context) error {
			args, err := wantArgs(c, 0, 1)
			if err != nil {
				return err
			}
			o.file, o.addr, o.json = strings.Join(args, ""), c.String("addr"), c.Bool("json")
			if err := o.validate(); err != nil {
				return err
			}
			return a.runSubmit(c.Context, &o)
		},
	}
}

// flags returns the flags that fill o.
func (o *submitOptions) flags() []cli.Flag {
	t := &o.task
	return append(o.taskOptions.flags(),
		&cli.GenericFlag{Name: "at", Usage: "start the task at `TIME`, for example " + exampleDate, Value: setter(o.setStart)},
		&cli.GenericFlag{Name: "deadline", Usage: "let the task fail if it has not finished by `TIME`: a duration from now, such as 90s, or a date such as " + exampleDate, Value: setter(o.setDeadline)},
		listFlag("after", "start the task when the tasks `ID,...` have succeeded", func(all []string) error {
			t.After = all
			return nil
		}),
		&cli.BoolFlag{Name: "after-all", Usage: "with --after: start when all of them have succeeded (default)", Destination: &o.afterAll},
		&cli.BoolFlag{Name: "after-any", Usage: "with --after: start when one of them has succeeded", Destination: &o.afterAny},
		&cli.BoolFlag{Name: "after-finished", Usage: "with --after: start when all of them have ended, even if they failed", Destination: &o.afterFinished},
		&cli.StringFlag{Name: "id", Usage: "choose `ID` as the ID of the task. Submitting the same ID again returns the existing task. The same ID with other code or input is an error.", Destination: &t.ID},
		&cli.BoolFlag{Name: "wait-for-room", Usage: "wait while the queue is full, instead of failing", Destination: &t.WaitForRoom},
		&cli.BoolFlag{Name: "detach", Usage: "print the ID of the task at once, instead of waiting for the result. \"farm task wait ID\" prints the result later", Destination: &o.detach})
}

// exampleDate shows the form of dates in messages.
const exampleDate = "2027-01-31T18:00:00+01:00"

func (o *submitOptions) setStart(text string) (err error) {
	if o.task.At, err = time.Parse(time.RFC3339, text); err != nil && text != "" {
		return errors.New("is not a time such as " + exampleDate)
	}
	return nil
}

// setDeadline sets the deadline of the task to a date, or to a duration from now.
func (o *submitOptions) setDeadline(text string) (err error) {
	t := &o.task
	t.Within, t.Deadline = 0, time.Time{}
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		t.Within = d
		return nil
	}
	if t.Deadline, err = time.Parse(time.RFC3339, text); err != nil && text != "" {
		return errors.New("is neither a duration such as 90s nor a time such as " + exampleDate)
	}
	return nil
}

// validate checks the options without a farm.
func (o *submitOptions) validate() error {
	t := &o.task
	var when []tasks.When
	for w, set := range map[tasks.When]bool{tasks.AllSucceeded: o.afterAll, tasks.AnySucceeded: o.afterAny, tasks.AllFinished: o.afterFinished} {
		if set {
			when = append(when, w)
		}
	}
	switch {
	case len(when) > 1:
		return usageErrorf("submit: use only one of --after-all, --after-any and --after-finished")
	case len(when) > 0 && len(t.After) == 0:
		return usageErrorf("submit: --after-%s needs --after with the IDs of tasks", when[0])
	case len(when) == 1:
		t.AfterWhen = when[0]
	}
	if t.Delay > 0 && !t.At.IsZero() {
		return usageErrorf("submit: use either --delay or --at")
	}
	return o.taskOptions.validate("submit")
}

// runSubmit submits the task. Unless o.detach is set, it also waits for the task and shows it.
func (a *app) runSubmit(ctx context.Context, o *submitOptions) error {
	src, err := a.loadTask(ctx, &o.taskOptions)
	if err != nil {
		return err
	}
	conn, err := a.connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.close()
	t := &o.task
	startsLater := t.Delay > 0 || !t.At.IsZero() || len(t.After) > 0 // then the namespace can change before the start
	if (t.Namespace != "" || src.importsNamespaces()) && !startsLater {
		if err := src.checkIn(ctx, conn, t.Namespace); err != nil {
			return a.taskEnd(src, nil, err, "")
		}
	}
	if o.detach {
		return a.runDetached(ctx, conn, *t, o.json)
	}
	return a.runTask(ctx, conn, src, *t, o.json)
}

// warnLocalFarmStops tells the user that unfinished work stops with a local farm that this
// command started.
func (a *app) warnLocalFarmStops(conn *connection) {
	if conn.local {
		a.io.message("the local farm stops with this command; the work continues when a farm runs in this folder again")
	}
}

// cancelTimeout limits the time for cancelling a task after Ctrl-C.
const cancelTimeout = 5 * time.Second

// runTask submits a task, follows it to its end and shows it. Ctrl-C cancels the task, even
// if the farm has not yet confirmed the submission.
func (a *app) runTask(ctx context.Context, conn *connection, src source, t tasks.Task, json bool) error {
	if t.ID == "" {
		t.ID = tasks.NewID()
	}
	var info *tasks.Info
	h, err := a.submitTask(ctx, conn, t)
	duplicate := err == nil && h.Duplicate
	if err == nil {
		a.reportDuplicate(h)
		stopExplaining := a.explainWaiting(ctx, conn, h.ID)
		info, err = a.follow(ctx, conn, h.ID, !json)
		stopExplaining()
	}
	if err != nil {
		if duplicate { // the existing task belongs to somebody else, so it is not cancelled
			return err
		}
		if cancelInterrupted(ctx, conn, t.ID) {
			a.io.message("cancelled task %s", t.ID)
		}
		return err
	}
	return a.showOutcome(src, info, json, "")
}

// submitTask submits a task. If the submission waits for room in the queue, it tells the
// user.
func (a *app) submitTask(ctx context.Context, conn *connection, t tasks.Task) (*tasks.Submitted, error) {
	if t.WaitForRoom {
		defer a.callIfSlow(ctx, func(context.Context) { a.io.message("the submission waits until its queue has room") })()
	}
	return conn.Submit(ctx, t)
}

// slowAfter is the time after which the command explains why a task or submission still
// waits.
const slowAfter = 2 * time.Second

// explainWaiting explains why a task has not started if it still waits after slowAfter. The
// caller must call end.
func (a *app) explainWaiting(ctx context.Context, conn *connection, id string) (end func()) {
	return a.callIfSlow(ctx, func(ctx context.Context) {
		if i, err := conn.Get(ctx, id); err == nil && i.State == tasks.Queued && i.Waiting != "" {
			a.io.message("task %s waits for: %s", id, i.Waiting)
		}
	})
}

// callIfSlow calls tell after slowAfter if standard error is a terminal. The function end
// prevents the call, or waits until tell has returned.
func (a *app) callIfSlow(ctx context.Context, tell func(context.Context)) (end func()) {
	if !a.io.errTerm {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var told sync.WaitGroup
	told.Go(func() {
		select {
		case <-time.After(slowAfter):
			tell(ctx)
		case <-ctx.Done():
		}
	})
	return func() {
		cancel()
		told.Wait()
	}
}

// cancelInterrupted cancels a task if ctx has ended, and reports whether it succeeded.
func cancelInterrupted(ctx context.Context, conn *connection, id string) bool {
	if ctx.Err() == nil {
		return false
	}
	late, done := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer done()
	_, err := conn.Cancel(late, id)
	return err == nil
}

// reportDuplicate reports that the farm created no task, because another one has the unique
// key.
func (a *app) reportDuplicate(h *tasks.Submitted) {
	if h.Duplicate {
		a.io.message("no new task, because task %s has the unique key", h.ID)
	}
}

// runDetached submits a task and prints its ID.
func (a *app) runDetached(ctx context.Context, conn *connection, t tasks.Task, asJSON bool) error {
	h, err := a.submitTask(ctx, conn, t)
	if err != nil {
		return err
	}
	a.reportDuplicate(h)
	a.warnLocalFarmStops(conn)
	if asJSON {
		return a.printJSON(idJSON{h.ID, h.Duplicate})
	}
	fmt.Fprintln(a.io.out, h.ID)
	return nil
}
