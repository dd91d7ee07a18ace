package task

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/work/source"
	"farm/internal/work/warning/caution"
	"farm/tasks"
)

// "farm task retry", "farm task cancel" and "farm task remove" have the same shape. Each is a
// bulkVerb, from which bulkCommand builds the command.

// bulkVerb describes a verb that changes tasks. The user selects them by their IDs or with
// filter flags.
type bulkVerb struct {
	name, usage, description string
	participle               string        // past participle for messages, such as "retried"
	states                   []tasks.State // the values of --state
	defaultStates            string        // the states that a filter selects without --state, as text

	// changeSelected yields the ID and the error of each task. changeOne can return a nil Info.
	changeSelected func(*connect.Connection, context.Context, tasks.Filter) iter.Seq2[string, error]
	changeOne      func(*connect.Connection, context.Context, string) (*tasks.Info, error)
	changeLoop     loopChange

	flags       []cli.Flag                     // besides those that select tasks
	filterFlags func(*tasks.Filter) []cli.Flag // select tasks only for this verb; can be nil
	inOrder     bool                           // the change of a task can depend on the change of an earlier one
}

func (a *actions) taskRetryCommand() *cli.Command {
	return a.bulkCommand(bulkVerb{name: "retry", usage: "run failed or cancelled tasks again", participle: "retried", states: unsuccessfulStates, defaultStates: "failed",
		description: "A retried task keeps its ID and is the last one in its queue. If it depends on a failed task, retry that one first. " +
			"If you give the ID of a task that waits for its next attempt, the command ends that backoff, so that the task runs now. " +
			"It also ends the wait for a change of a namespace. " +
			"The timer of an object keeps a start time that has not come yet, and other delayed tasks run at once. " +
			"The ID of a stopped or failed loop continues it with its own code and options.\n\n" +
			"A selection leaves out the tasks with cautions, which are the facts that speak against a retry, and then exits with 4. " +
			"\"farm task list --state failed\" shows them, and --accept accepts one kind. The tasks of jobs are not left out, nor are unique keys " +
			"that nobody has used since. No selection retries a call of a token with the role call. A task that you name by its ID runs despite its cautions.",
		filterFlags: func(f *tasks.Filter) []cli.Flag {
			accept := cmdline.ListFlag("accept", "also retry the selected tasks with this `CAUTION`: "+strings.Join(caution.Acceptable(), ", ")+"; may be repeated",
				func(codes []string) error {
					f.Accept = codes
					return caution.CheckAccepted(codes)
				})
			const without = "leave out each selected task that has any caution, and exit with 0"
			return []cli.Flag{accept, &cli.BoolFlag{Name: "without-cautions", Usage: without, Destination: &f.WithoutCautions}}
		},
		changeSelected: a.retrySelected, changeOne: a.retryTask, changeLoop: a.retryLoop, inOrder: true})
}

// retrySelected retries the tasks that a filter selects. The farm leaves out the method calls that
// were submitted with a token of the role "call", because such a caller's answer is final.
// retrySelected tells the user the number of these calls.
//
//nolint:revive // bulkVerb.changeSelected has the signature of a method expression, with the receiver first
func (a *actions) retrySelected(conn *connect.Connection, ctx context.Context, f tasks.Filter) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		var answers tasks.RetriedAnswers
		conn.RetryAllCounting(ctx, f, &answers)(yield)
		if n := answers.Final; n > 0 {
			a.io.Message("left out %d %s with a final answer", n, present.Noun(n, "call"))
		}
	}
}

// retryTask retries a task, and tells the user if the task still waits for its start time.
//
//nolint:revive // bulkVerb.changeOne has the signature of a method expression, with the receiver first
func (a *actions) retryTask(conn *connect.Connection, ctx context.Context, id string) (*tasks.Info, error) {
	info, err := conn.Retry(ctx, id)
	waitsForStart := err == nil && info.State == tasks.Queued && info.Attempt == 0 && info.NotBefore.After(time.Now())
	switch {
	case waitsForStart && source.Named(info.Source).KeepsStart():
		a.io.Message("task %s is the timer of an object, so it keeps its start time %s", id, view.Time(info.NotBefore))
	case waitsForStart:
		a.io.Message("task %s has not run yet, so it keeps its start time: to run it now, cancel it and then retry it", id)
	}
	return info, err
}

func (a *actions) taskCancelCommand() *cli.Command {
	return a.bulkCommand(bulkVerb{name: "cancel", usage: "cancel tasks", participle: "cancelled", states: []tasks.State{tasks.Queued, tasks.Running}, defaultStates: "queued or running",
		description: "A queued task is cancelled at once, and a running one is stopped. Finished tasks stay unchanged.\n\n" +
			"The ID of a loop stops it after its present round. The command waits until that round is stored, or takes ten seconds longer than twice " +
			"a recent round. If the round cannot end, repeat the command: it then cancels that round, and keeps the rounds before it.",
		changeSelected: (*connect.Connection).CancelAll, changeLoop: stopLoop, changeOne: (*connect.Connection).Cancel})
}

// unsuccessfulStates are the values of --state for tasks that can be retried and removed. Unheard
// selects the failed tasks for which no caller has waited, such as messages and timers.
var unsuccessfulStates = []tasks.State{tasks.Failed, tasks.Cancelled, tasks.Unheard}

// stateUsage returns the help of --state.
func (b bulkVerb) stateUsage() string {
	var states, subsets []string
	for _, s := range b.states {
		// These two are no states of a task, but select subsets of the failed tasks.
		if s == tasks.Unheard || s == tasks.Unconfirmed {
			subsets = append(subsets, string(s))
		} else {
			states = append(states, string(s))
		}
	}
	last := len(states) - 1
	help := "select only tasks in `STATE`: " + strings.Join(states[:last], ", ") + " or " + states[last]
	if len(subsets) > 0 {
		help += ". For a part of the failed tasks, use " + strings.Join(subsets, " or ")
	}
	return fmt.Sprintf("%s (default: %s)", help, b.defaultStates)
}

// bulkCommand returns the command of a verb. It changes either the tasks and loops with the given
// IDs, or the tasks that its flags select.
func (a *actions) bulkCommand(bulk bulkVerb) *cli.Command {
	var filter tasks.Filter
	var selectsAll bool
	verb := "task " + bulk.name
	flags := append(filterFlags(&filter),
		&cli.BoolFlag{Name: "all", Usage: "select all tasks of the farm in --state", Destination: &selectsAll},
		stateFlag(bulk.stateUsage(), &filter.State, bulk.states...))
	flags = append(flags, bulk.flags...)
	if bulk.filterFlags != nil {
		flags = append(flags, bulk.filterFlags(&filter)...)
	}
	return &cli.Command{
		Name: bulk.name, Usage: bulk.usage, UsageText: fmt.Sprintf("farm task %s [flags] ID... | --queue QUEUE | --all", bulk.name), Flags: cmdline.ClientFlags(flags...),
		Description: bulk.description + "\n\n" +
			"Instead of IDs, you can give flags such as --queue, --job, --cause or --since to select tasks, or --all. " +
			"The command then changes each selected task whose state is " + bulk.defaultStates + ". It does not ask for confirmation. It prints " +
			"the IDs and the number of the changed tasks, and the reason for each task that it cannot change.",
		Action: cmdline.Action(0, -1, func(c *cli.Context, args []string) error {
			byFilter := selectsAll || isSelective(&filter)
			switch {
			case byFilter == (len(args) > 0): // both IDs and a filter, or neither
				return usage.Errorf("%s: give either IDs, or flags that select tasks: --all, --queue, --ns, --job, --cause and others", verb)
			case !byFilter && filter.State != "":
				return usage.Errorf("%s: --state needs --all or another flag that selects tasks", verb)
			case !byFilter && len(filter.Accept) > 0:
				return usage.Errorf("%s: --accept needs --all or another flag that selects tasks; an ID accepts all cautions of its task", verb)
			case !byFilter && filter.WithoutCautions:
				return usage.Errorf("%s: --without-cautions needs --all or another flag that selects tasks", verb)
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				ctx = a.io.WithWarnings(ctx)
				if byFilter {
					return a.showBulkResults(&bulk, bulk.changeSelected(conn, ctx, filter), &filter, c.Bool("json"))
				}
				forEach := cmdline.ForEach
				if bulk.inOrder {
					forEach = cmdline.ForEachInOrder
				}
				return forEach(ctx, a.io, args, func(ctx context.Context, id string) (func() error, error) {
					return a.changeByID(ctx, conn, &bulk, id, c.Bool("json"))
				})
			})
		}),
	}
}

// changeByID applies a verb to the task or loop with an ID. show prints the outcome, and can be
// nil.
func (a *actions) changeByID(ctx context.Context, conn *connect.Connection, bulk *bulkVerb, id string, asJSON bool) (show func() error, err error) {
	info, taskErr := bulk.changeOne(conn, ctx, id)
	// Without such a task, try the ID as a loop. Otherwise err is taskErr.
	loop, err := fallBackToLoop(ctx, conn, id, taskErr)
	if loop != nil {
		return a.changeLoop(ctx, conn, bulk.changeLoop, loop, asJSON)
	}
	if err != nil || info == nil || !asJSON {
		return nil, err
	}
	return func() error { return a.io.PrintJSON(view.Task(info)) }, nil
}

// showBulkResults prints the ID of each changed task, the reason for each refused one, and then
// both numbers.
func (a *actions) showBulkResults(bulk *bulkVerb, results iter.Seq2[string, error], f *tasks.Filter, asJSON bool) error {
	var lastRefusal error
	changed, refused := 0, 0
	showTotals := func() {
		text := fmt.Sprintf("%s %d %s", bulk.participle, changed, present.Noun(changed, "task"))
		if refused > 0 {
			text += fmt.Sprintf(", %d refused", refused)
		}
		a.io.Message("%s%s", text, filterText(f))
	}
	for id, err := range results {
		switch {
		// An empty ID means that the whole selection has failed.
		case id == "":
			showTotals()
			return err
		case err != nil:
			refused++
			a.io.Message("%v", err)
			lastRefusal = fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
			continue
		}
		changed++
		if asJSON {
			if err := a.io.PrintJSON(view.IDJSON{ID: id}); err != nil {
				return err
			}
			continue
		}
		fmt.Fprintln(a.io.Out, id)
	}
	showTotals()
	return errors.Join(lastRefusal)
}
