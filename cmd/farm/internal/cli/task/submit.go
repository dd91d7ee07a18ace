package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// "farm submit" goes from runSubmit, which reads the code, to submitLoaded, which builds or checks
// it. From there, runStep takes work in several namespaces, runDetached only prints an ID, and
// runTask follows a single task to its end.

// submitOptions are the flags and arguments of "farm submit".
type submitOptions struct {
	work.TaskOptions
	afterAll, afterAny, afterFinished bool // at most one is the condition for --after
	stepOptions
}

func (a *actions) submitCommand() *cli.Command {
	var o submitOptions
	return &cli.Command{
		Name:      "submit",
		Usage:     "run Go code or a handler once, and print its result",
		UsageText: "farm submit [flags] FILE.go | -c CODE | - | --handler NAME\nfarm submit [flags] FOLDER [-- ARG...]\nfarm submit [flags] --ns NS --call TYPE.METHOD [FOLDER]",
		Description: "Wait for the task. Print its output, and then the value of the last expression as JSON. Without --ns the code " +
			"starts without variables, and farm keeps none of them. With --handler the task calls a compiled function of your own worker " +
			"(docs/handlers.md), and waits until a worker offers it. Ctrl-C cancels the task.\n\n" +
			"A FOLDER is a program (docs/programs.md): farm compiles its package main, and a worker runs it with the arguments after --. " +
			"It starts in a private folder with the files of --file, and --out-dir brings back the files that it creates there. " +
			"If it exits with a code other than 0, the task fails, and farm names that code and exits with 1.\n\n" +
			"With --call the task calls a method of the program, and each field of its receiver is a variable of the namespace (docs/methods.md). " +
			"Without a FOLDER it calls the program that \"farm deploy\" has given the namespace. " +
			connect.SelectionHelp,
		Flags: cmdline.ClientFlags(append(o.flags(), o.stepFlags()...)...),
		Action: cmdline.Action(0, -1, func(c *cli.Context, args []string) error {
			args, o.Task.Argv = work.SplitArgs(args)
			if len(args) > 1 && work.IsFolder(args[0]) {
				return usage.Errorf("submit: put -- between the folder %s and the arguments of the program", args[0])
			}
			if err := cmdline.CountArgs(c, args, 0, 1); err != nil {
				return err
			}
			o.File = strings.Join(args, "")
			if err := o.read(c); err != nil {
				return err
			}
			if err := o.validate(); err != nil {
				return err
			}
			return a.runSubmit(c.Context, &o)
		}),
	}
}

// flags returns the flags that fill o.
func (o *submitOptions) flags() []cli.Flag {
	t := &o.Task
	return append(o.TaskOptions.Flags(),
		work.OutDirFlag(&o.outDir),
		work.OverwriteFlag(),
		&cli.GenericFlag{Name: "at", Usage: "start the task at `TIME`, for example " + exampleDate, Value: cmdline.Setter(o.setStart)},
		&cli.GenericFlag{Name: "deadline", Usage: "let the task fail if it has not finished by `TIME`: a duration from now, such as 90s, or a date such as " + exampleDate, Value: cmdline.Setter(o.setDeadline)},
		cmdline.ListFlag("after", "start the task when the tasks `ID,...` have succeeded. The limit is 100 tasks", func(all []string) error {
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

// setStart sets the start time of the task to a date. An empty text clears the start time.
func (o *submitOptions) setStart(text string) (err error) {
	if o.Task.At, err = time.Parse(time.RFC3339, text); err != nil && text != "" {
		return errors.New("is not a time such as " + exampleDate)
	}
	return nil
}

// setDeadline sets the deadline of the task to a date, or to a duration from now. An empty text
// clears the deadline.
func (o *submitOptions) setDeadline(text string) (err error) {
	t := &o.Task
	t.Within, t.Deadline = 0, time.Time{}
	if d, err := taskopts.ParseDuration(text); err == nil && d > 0 {
		t.Within = d
		return nil
	}
	if t.Deadline, err = time.Parse(time.RFC3339, text); err != nil && text != "" {
		return errors.New("is neither a duration such as 90s nor a time such as " + exampleDate)
	}
	return nil
}

// validate checks the options without a farm, and completes o.Task from them.
func (o *submitOptions) validate() error {
	t := &o.Task
	var when []tasks.When
	for condition, isSet := range map[tasks.When]bool{tasks.AllSucceeded: o.afterAll, tasks.AnySucceeded: o.afterAny, tasks.AllFinished: o.afterFinished} {
		if isSet {
			when = append(when, condition)
		}
	}
	switch {
	case len(when) > 1:
		return usage.Errorf("submit: use only one of --after-all, --after-any and --after-finished")
	case len(when) > 0 && len(t.After) == 0:
		return usage.Errorf("submit: --after-%s needs --after with the IDs of tasks", when[0])
	case len(when) == 1:
		t.AfterWhen = when[0]
	}
	if t.Delay > 0 && !t.At.IsZero() {
		return usage.Errorf("%s: use either --delay or --at", o.verb)
	}
	if o.detach && o.outDir != "" {
		return usage.Errorf("submit: --detach writes no files; use \"farm task wait --out-dir\" later")
	}
	if o.isStep(t.Namespace) && t.Namespace == "" {
		return usage.Errorf("submit: --messages, --rounds and --resume need --ns")
	}
	if tasks.IsSelection(t.Namespace) && t.Unique.Key != "" {
		return usage.Errorf("%s: only one task can hold a unique key, so --unique needs a single namespace", o.verb)
	}
	if err := work.CheckOutDir(o.outDir); err != nil {
		return err
	}
	t.KeepFiles = t.KeepFiles || o.outDir != ""
	return o.TaskOptions.Validate(o.verb)
}

// runSubmit submits the task. Unless o.detach is set, it also waits for the task and shows it.
func (a *actions) runSubmit(ctx context.Context, o *submitOptions) error {
	src, err := work.LoadTask(ctx, a.io, &o.TaskOptions)
	if err != nil {
		return err
	}
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return a.submitLoaded(ctx, conn, src, o)
}

// submitLoaded is runSubmit for a task that has its source and its input.
func (a *actions) submitLoaded(ctx context.Context, conn *connect.Connection, src work.Source, o *submitOptions) error {
	if err := o.Build(ctx, a.io, conn); err != nil {
		return err
	}
	t := &o.Task
	if o.isStep(t.Namespace) {
		return a.runStep(ctx, conn, src, *t, &o.stepOptions)
	}
	startsLater := t.Delay > 0 || !t.At.IsZero() || len(t.After) > 0 // then the namespace can change before the start
	usesNamespaces := t.Namespace != "" || src.ImportsNamespaces()   // LoadTask has checked other cells
	if usesNamespaces && !startsLater && o.Kind() == kinds.Cell {
		// A cell whose ID has already run is skipped, so it need not compile any more.
		if err := src.CheckIn(ctx, conn, t.Namespace); err != nil && !assist.IsSkipped(ctx, conn.Client, t.Namespace, t.ID) {
			return work.ShowValueOrFailure(a.io, src, nil, err, "")
		}
	}
	if o.detach {
		return a.runDetached(ctx, conn, *t, o.json)
	}
	return a.runTask(ctx, conn, src, *t, o.outDir, o.json)
}

// runTask submits a task, follows it to its end and shows it. Ctrl-C cancels the task, even
// if the farm has not yet confirmed the submission.
func (a *actions) runTask(ctx context.Context, conn *connect.Connection, src work.Source, t tasks.Task, outDir string, asJSON bool) error {
	if t.ID == "" {
		t.ID = tasks.NewID()
	}
	var info *tasks.Info
	out := console.NewOutput(a.io)
	if t.Program != nil || t.Call != "" {
		out = console.NewProgramOutput(a.io)
	}
	// Awaited marks the submission as one whose outcome the user will see.
	submitted, err := a.submitTask(taskopts.Awaited(ctx), conn, t)
	duplicate := err == nil && submitted.Duplicate // another task holds the unique key, and submitted names it
	if duplicate {
		err = view.CheckKeyOwner(ctx, submitted, &t)
	}
	if err == nil {
		a.reportDuplicate(submitted, t.Call)
		stopExplaining := explainWaiting(ctx, a.io, conn, submitted.ID)
		if asJSON {
			info, err = work.Follow(ctx, a.io, conn, submitted.ID, false) // without the output, which the JSON has
		} else {
			info, err = out.Follow(taskopts.Awaited(ctx), conn.Client, submitted.ID)
		}
		stopExplaining()
	}
	if err != nil {
		if !duplicate { // an existing task with the unique key belongs to somebody else
			a.cancelIfInterrupted(ctx, conn, &t, submitted)
		}
		return err
	}
	info.Duplicate = duplicate
	if err := work.ShowOutcome(a.io, src, info, asJSON, ""); err != nil {
		// An error that the user's method has returned is its answer, and no sign of a missing
		// file.
		isAnswer := info.Error != nil && info.Error.Kind == kinds.ReturnedError
		if info.Error != nil && !isAnswer && warning.MissesFile(info.Error.Message+"\n"+info.Stderr) {
			work.TellOfPrivateFolder(a.io, kinds.Name(info.Kind))
		}
		work.SaveFailedFiles(ctx, a.io, conn, info, outDir)
		return err
	}
	leavesNothing := t.Namespace == "" && t.Call == "" && info.Stdout == "" && info.Stderr == ""
	if leavesNothing && src.OnlyDeclaresFunctions() {
		a.io.Message(`%s only declares functions, so it has no result: call one with "farm map --call NAME", or keep them for later cells with --ns`, src.Name)
	}
	return cmp.Or(work.SaveFiles(ctx, a.io, conn, info, outDir), out.Err())
}

// cancelIfInterrupted cancels a task if ctx has ended, and tells the user the outcome. submitted is
// nil if the farm has not confirmed the submission.
func (a *actions) cancelIfInterrupted(ctx context.Context, conn *connect.Connection, t *tasks.Task, submitted *tasks.Submitted) {
	if work.CancelInterrupted(ctx, conn, t.ID) {
		a.io.Message("cancelled task %s", t.ID)
		if isNamedCell(t) {
			awaitCancellation(ctx, conn, t.ID)
		}
	} else if submitted != nil && ctx.Err() != nil {
		taskopts.LeaveTask(ctx, t.ID, t.Call, conn.Detach) // nobody will see its outcome
		a.io.Message("could not cancel task %s, so it may still run", t.ID)
	}
}

// sendTask submits a task, without the checks of submitTask for an ID that has run before. It tells
// the user if the submission waits for room in the queue.
func (a *actions) sendTask(ctx context.Context, conn *connect.Connection, t tasks.Task) (*tasks.Submitted, error) {
	if t.WaitForRoom {
		defer callIfSlow(ctx, a.io, func(context.Context) { a.io.Message("the submission waits until its queue has room") })()
	}
	if t.Program != nil {
		defer work.ShowSending(a.io, conn).End()
	}
	return conn.Submit(ctx, t)
}

// reportDuplicate reports that the farm created no task, because another one has the unique
// key, or has the ID and has not succeeded. call is Task.Call of the submission.
func (a *actions) reportDuplicate(submitted *tasks.Submitted, call string) {
	hasFailed := submitted.Existing == tasks.Failed || submitted.Existing == tasks.Cancelled
	switch {
	case submitted.Duplicate:
		a.io.Message("no new task, because task %s has the unique key", submitted.ID)
	case hasFailed && kinds.ReceiverOf(call) != "":
		// The call of a method: a retry would contradict the answer that its first caller has got.
		a.io.Message("no new task, because a %s task has this ID: a new call needs another ID, and repeats what that task has done outside farm", submitted.Existing)
	case hasFailed:
		a.io.Message(`no new task, because a %s task has this ID: to run the work a second time, use another ID or "farm task retry %s"`, submitted.Existing, submitted.ID)
	}
}

// runDetached submits a task and prints its ID.
func (a *actions) runDetached(ctx context.Context, conn *connect.Connection, t tasks.Task, asJSON bool) error {
	submitted, err := a.submitTask(ctx, conn, t)
	if err != nil {
		return err
	}
	a.farm.WarnLocalFarmStops(conn)
	return a.showSubmitted(submitted, t.Call, asJSON)
}

// showSubmitted prints the ID of a task.
func (a *actions) showSubmitted(submitted *tasks.Submitted, call string, asJSON bool) error {
	a.reportDuplicate(submitted, call)
	if asJSON {
		return a.io.PrintJSON(view.IDJSON{ID: submitted.ID, Duplicate: submitted.Duplicate, Existing: string(submitted.Existing)})
	}
	fmt.Fprintln(a.io.Out, submitted.ID)
	return nil
}
