package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/group"
	"farm/internal/work/warning"
	"farm/tasks"
)

// "farm exec", "farm submit" and "farm call" run a step if they get several namespaces, or a flag
// such as --messages or --rounds. This file has these flags, and runStep, which runs the step.
// After a failure, the user gets a command line that completes the step, so stepOptions also
// remembers what the user has typed.

// stepOptions are the options that "farm exec", "farm submit" and "farm call" share.
type stepOptions struct {
	messages   bool
	partsOnly  bool // --messages=false
	rounds     int  // 0 for a plain step
	storeEvery time.Duration
	resume     string
	detach     bool
	json       bool
	outDir     string // has a folder for each namespace of a selection
	addr       string

	verb       string
	typedFlags []typedFlag // the flags as typed, for commandWords; without --id, --resume and --ns
	args       []string
}

// typedFlag is a flag with its words in the command line.
type typedFlag struct {
	name  string
	words []string
}

func (o *stepOptions) stepFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "messages", Destination: &o.messages,
			Usage: "wait for the messages that the code sends, and for their messages, and fail if one of them fails. Timers do not count. " +
				"This is the default in several namespaces, where --messages=false waits only for the code itself"},
		&cli.StringFlag{Name: "resume", Destination: &o.resume,
			Usage: "complete the step with this --id in `NAMESPACES`, or with {} only its messages. It also accepts the present values after the refusal of a script. A step that fails prints the whole command"},
		&cli.GenericFlag{Name: "rounds", Value: cmdline.Setter(o.setRounds),
			Usage: "let the farm repeat the step with its messages `N` times, or until all namespaces call farm.VoteToStop. " +
				"This loop outlives the command, and Ctrl-C stops it between two rounds. The same command with the same --id continues it"},
		&cli.GenericFlag{Name: "store-every", Value: cmdline.Setter(o.setStoreEvery),
			Usage: "with --rounds, store the variables every `TIME`, such as 1m; 1ms stores each round. The default is 5s, or more if stores are slow. " +
				"A crash repeats the rounds since the last store. With this flag, that also holds for methods on a worker without a sandbox"},
	}
}

func (o *stepOptions) setRounds(text string) (err error) {
	o.rounds, err = view.ParseRounds(text)
	return err
}

func (o *stepOptions) setStoreEvery(text string) (err error) {
	o.storeEvery, err = view.ParseStoreEvery(text)
	return err
}

// read takes the remaining options from the command line.
func (o *stepOptions) read(c *cli.Context) error {
	if o.storeEvery > 0 && o.rounds == 0 {
		return usage.Errorf("%s: --store-every needs --rounds", c.Command.Name)
	}
	o.addr, o.json = c.String("addr"), c.Bool("json")
	o.partsOnly = c.IsSet("messages") && !o.messages
	o.verb, o.args = c.Command.Name, c.Args().Slice()
	o.rememberFlags(c)
	return nil
}

// rememberFlags fills o.typedFlags from the words between the verb and its arguments.
func (o *stepOptions) rememberFlags(c *cli.Context) {
	// Lineage()[1] is the context of "farm" itself, whose arguments begin with the verb.
	words := c.Lineage()[1].Args().Tail()
	words = words[:len(words)-len(o.args)]
	for len(words) > 0 && words[0] != "--" {
		name, _, hasValue := strings.Cut(strings.TrimLeft(words[0], "-"), "=")
		length := 2 // the flag and its value
		if hasValue || len(words) == 1 || isBoolFlag(c.Command.Flags, name) {
			length = 1
		}
		if name != "id" && name != "resume" && name != "ns" {
			o.typedFlags = append(o.typedFlags, typedFlag{name: name, words: words[:length]})
		}
		words = words[length:]
	}
}

// isBoolFlag reports whether the flag with a name takes no value.
func isBoolFlag(flags []cli.Flag, name string) bool {
	return slices.ContainsFunc(flags, func(f cli.Flag) bool {
		_, ok := f.(*cli.BoolFlag)
		return ok && slices.Contains(f.Names(), name)
	})
}

// isStep reports whether the command runs a step, and not a single task.
func (o *stepOptions) isStep(selection string) bool {
	return tasks.IsSelection(selection) || o.messages || o.resume != "" || o.rounds > 0
}

// resumeCommand returns the command line that completes a step after a failure.
func (o *stepOptions) resumeCommand(report *tasks.StepReport, selection string) string {
	return quoteCommand(o.commandWords(report.ID, view.StepResumeValue(report), selection))
}

// commandWords returns the words of the present command with an ID, and with a value for --resume
// unless that is empty.
func (o *stepOptions) commandWords(id, resume, selection string) []string {
	words := []string{"farm", o.verb, "--id", id}
	if resume != "" {
		words = append(words, "--resume", resume)
	}
	for _, flag := range o.typedFlags {
		words = append(words, flag.words...)
	}
	args := slices.Clone(o.args)
	if o.verb == "submit" {
		words = append(words, "--ns", selection)
	} else { // the other verbs take the namespaces as their first argument
		args[0] = selection
	}
	looksLikeFlag := func(arg string) bool { return len(arg) > 1 && arg[0] == '-' }
	if slices.ContainsFunc(args, looksLikeFlag) {
		words = append(words, "--")
	}
	return append(words, args...)
}

// runStep runs a task in each namespace that its Namespace selects, and shows the results.
func (a *actions) runStep(ctx context.Context, conn *connect.Connection, src work.Source, t tasks.Task, o *stepOptions) error {
	selected, err := conn.Select(ctx, t.Namespace)
	if err != nil {
		return err
	}
	if o.messages && o.rounds == 0 {
		selected = selected.WithMessages()
	} else if o.partsOnly {
		selected = selected.WithoutMessages()
	}
	resumed, err := view.Resumed(ctx, conn.Client, o.resume)
	if err != nil {
		return err
	}
	out := &stepOutput{actions: a, conn: conn, src: src, options: o, call: t.Call, labelled: tasks.IsSelection(t.Namespace)}
	out.hasOneNamespace = len(selected.Names()) == 1
	out.typoRemovals.SetLimit(parallelRemovals)
	t.Namespace = "" // Step gives each part its namespace
	if o.rounds > 0 {
		return out.runLoop(ctx, selected, resumed, t)
	}
	return out.runOnce(ctx, selected, resumed, t)
}

// runOnce runs a plain step, which has no rounds, in the selected namespaces, and shows its
// results. resumed has the namespaces of --resume, and is nil without that flag.
func (s *stepOutput) runOnce(ctx context.Context, selected, resumed *tasks.View, t tasks.Task) error {
	o := s.options
	if err := s.warnOfLoop(ctx, s.conn, t.ID, selected.Names()...); err != nil {
		return err
	}
	var line atomic.Pointer[string]
	line.Store(new(""))
	bar := s.io.Progress(func() string { return *line.Load() })
	// After --timeout, the command needs extra time to cancel the parts.
	cmdline.NeedsCleanup(ctx)
	tell := func(text string) {
		defer bar.Pause()()
		s.io.Message("%s", text)
	}
	report, err := selected.Step(warning.To(ctx, tell), t, tasks.StepOptions{
		Detach: o.detach,
		Cancel: !o.detach,
		Resume: resumed,
		Progress: func(ended, total, messages, failed int) {
			line.Store(new(console.Bar(int64(ended), int64(total)) + " " + view.MessageProgress(messages, failed)))
		},
		Result: func(ns string, info *tasks.Info, err error) {
			// Pause the bar only for a result that prints something, or the bar would flicker.
			if err != nil || o.json || o.detach || hasOutput(info) {
				defer bar.Pause()()
			}
			s.add(ctx, ns, info, err)
		},
	})
	bar.End()
	s.end()
	if report == nil { // the step has not started
		return o.withResumeAdvice(err, t.ID, selected.Names(), s.src)
	}
	s.showNotices(report)
	filesErr := s.saveFilesOfMessages(ctx, report, t.KeepFailedFiles)
	if o.detach {
		s.farm.WarnLocalFarmStops(s.conn)
	}
	if refusal, ok := errors.AsType[*tasks.ReplayError](err); ok { // see restart.go
		return refusal
	}
	// A complete step has taken effect everywhere, so --resume would not help.
	lacksOnlyResults := len(s.failed) > 0 && view.IsComplete(report)
	if err != nil && !lacksOnlyResults {
		s.reportIncomplete(report, selected, t.ID != "")
		if t.FailAfterLosses == 1 { // the user does not want a part to run twice
			s.io.Message("--resume repeats a part in spite of --fail-after-losses 1, so first check what that part has done outside farm")
		}
	}
	switch {
	case len(s.failed) > 0:
		return cmdline.ReportedFailures(len(selected.Names()), s.failed)
	case len(report.Messages.Failed) > 0:
		return fmt.Errorf("%w (%w)", cmdline.ErrSilent, report.Messages.Failed[0])
	}
	return cmp.Or(err, filesErr)
}

func (s *stepOutput) showNotices(report *tasks.StepReport) {
	for _, notice := range report.Notices {
		s.io.Message("%s", notice)
	}
}

// reportIncomplete says where a step has taken effect, and how to complete it. hasOwnID means that
// the user has chosen the ID of the step.
func (s *stepOutput) reportIncomplete(report *tasks.StepReport, selected *tasks.View, hasOwnID bool) {
	for _, line := range view.FailedMessages(report) {
		s.io.Message("%s", line)
	}
	s.io.Message("%s", view.StepOutcome(report))
	if slices.ContainsFunc(s.failed, view.IsIDConflict) { // the same command would conflict again
		return
	}
	if hasOwnID || len(report.Changed)+len(report.Unknown) > 0 { // otherwise the user can simply repeat the command
		// The command names the namespaces, because a glob can match others later.
		s.io.Message("to complete the step: %s", s.options.resumeCommand(report, group.Selection(selected.Names())))
	}
}
