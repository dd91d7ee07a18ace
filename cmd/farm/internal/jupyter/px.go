package jupyter

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/engine/cell"
	"farm/internal/work/group"
	"farm/internal/work/resources"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// pxOptions are the flags of %%px.
type pxOptions struct {
	messages      bool // --messages
	partsOnly     bool // --messages=false
	detach        bool // only with rounds
	id, resume    string
	retries, cpus int
	rounds        int // 0 for a plain step
	storeEvery    time.Duration
	memory        int64
}

func pxFlags(f *flag.FlagSet, o *magicOptions) {
	f.BoolFunc("messages", "", func(text string) (err error) {
		o.px.messages, err = strconv.ParseBool(text)
		o.px.partsOnly = !o.px.messages
		return err
	})
	f.BoolVar(&o.px.detach, "detach", false, "")
	f.StringVar(&o.px.id, "id", "", "")
	f.StringVar(&o.px.resume, "resume", "", "")
	f.IntVar(&o.px.retries, "retries", 0, "")
	f.IntVar(&o.px.cpus, "cpus", 0, "")
	f.Func("rounds", "", func(text string) (err error) {
		o.px.rounds, err = view.ParseRounds(text)
		return err
	})
	f.Func("store-every", "", func(text string) (err error) {
		o.px.storeEvery, err = view.ParseStoreEvery(text)
		return err
	})
	f.Func("memory", "", func(text string) (err error) {
		o.px.memory, err = resources.ParseSize(text)
		return err
	})
}

// px runs %%px, as one step of the farm in all targets, or with --rounds as a loop. It shows the
// output of a target as soon as that target and all earlier ones have finished.
func (r *run) px(s step) error {
	targets, choice, err := r.findTargets(r.workCtx, r.conn, s.args)
	if err != nil {
		return err
	}
	if strings.TrimSpace(s.code) == "" { // the cell only chooses the targets for later magics
		return r.recordChoice(choice)
	}
	flags := s.options.px
	if flags.detach && flags.rounds == 0 {
		return fmt.Errorf("%w: --detach needs --rounds", tasks.ErrInvalid)
	}
	resumed, err := view.Resumed(r.workCtx, r.conn, flags.resume)
	if err != nil {
		return err
	}
	task := tasks.Task{ID: flags.id, Timeout: r.timeout, Retries: flags.retries, CPUs: flags.cpus, Memory: flags.memory}
	if task.ID == "" && resumed == nil { // %undo needs the ID of the step
		task.ID = tasks.NewID()
	}
	if err := r.recordChange(s, targets, choice, task.ID); err != nil {
		return err
	}
	bar := r.out.progressBar()
	defer bar.remove()
	failures := map[string]error{} // by target
	taskIDs := map[string]string{} // by target
	options := tasks.StepOptions{
		Cancel:     true,
		Resume:     resumed,
		StoreEvery: flags.storeEvery,
		Prepare: func(t *tasks.Task) error {
			t.Source = cell.Replacing(assist.New(r.conn, t.Namespace).Rasterize(r.workCtx, s.code))
			if err := assist.CheckIn(r.workCtx, r.conn, t.Namespace, "", t.Source); err != nil && !assist.IsSkipped(r.workCtx, r.conn, t.Namespace, flags.id) {
				return err
			}
			return nil
		},
		Progress: func(ended, total, messages, failed int) {
			if ended < total || messages > 0 {
				bar.set(int64(ended), int64(total), view.MessageProgress(messages, failed))
			}
		},
		Result: func(target string, info *tasks.Info, err error) {
			failures[target] = err
			if info != nil {
				taskIDs[target] = info.ID
				r.showLabelled(r.label(target), info)
			}
		},
	}
	var news view.LoopNews
	if flags.rounds > 0 {
		// Check the code first, because a typo would leave a failed loop behind.
		task.Source = cell.Replacing(s.code)
		err := assist.CheckIn(r.workCtx, r.conn, targets[0], "", task.Source)
		if err != nil && !assist.IsLoopSkipped(r.workCtx, r.conn, targets[0], flags.id, resumed != nil) {
			return r.explainTask(err, targets[0], s.code)
		}
		options.Prepare = nil // a loop runs the same source in all targets
		options.Rounds = flags.rounds
		options.Watch = r.watchLoop(bar, &news)
		options.Detach = flags.detach
		options.Cancel = !flags.detach
	} else if err := r.warnOfLoop(flags.id, targets); err != nil {
		return err
	}
	report, err := flags.group(r.conn, targets).Step(r.io.WithWarnings(r.workCtx), task, options)
	// The advice below repeats the choice. A pattern can match other namespaces by then, so the
	// advice names the targets instead.
	if strings.ContainsAny(choice, "*?[") {
		choice = group.Selection(targets)
	}
	if refusal, ok := errors.AsType[*tasks.ReplayError](err); ok {
		refusal.GoOn = "run the cell with the first line " + flags.firstLine(flags.id, view.ResumeValue(refusal.Resume)) + " " + choice
		return refusal
	}
	if report == nil { // the step has not started
		return err
	}
	report.Notices = news.Untold(report.Notices) // watchLoop has shown the others
	r.showNotices(report)
	if err == nil {
		r.showDetached(flags, report, choice)
		return nil
	}
	cellsErr := r.explainTargets(s, targets, failures, taskIDs)
	if cellsErr != nil {
		err = cellsErr
	} else if len(report.Messages.Failed) > 0 {
		err = &cellError{kind: "error", message: "a message has failed"}
	}
	// Repeating the step would not help if it is complete, or if its ID belongs to other work.
	lacksOnlyResults := cellsErr != nil && view.IsComplete(report)
	if lacksOnlyResults || slices.ContainsFunc(slices.Collect(maps.Values(failures)), view.IsIDConflict) {
		return err
	}
	return flags.withRemedy(err, report, choice)
}

// explainTargets returns one error for the targets in which the code of %%px has failed, or nil. It
// removes the tasks that have not compiled, so that no later retry runs them.
func (r *run) explainTargets(s step, targets []string, failures map[string]error, taskIDs map[string]string) error {
	isLoop := s.options.px.rounds != 0
	return r.forEachTarget(targets, func(i int) error {
		target := targets[i]
		if id := taskIDs[target]; id != "" && !isLoop { // a loop needs its failed tasks
			assist.RemoveTypo(r.waitCtx, r.io, r.conn, id, failures[target])
		}
		return r.explainTask(failures[target], target, s.code)
	})
}

// group returns the view of the targets, with the choice of --messages if the user has made one.
func (o pxOptions) group(c *tasks.Client, targets []string) *tasks.View {
	switch group := c.View(targets...); {
	case o.messages:
		return group.WithMessages()
	case o.partsOnly:
		return group.WithoutMessages()
	default:
		return group
	}
}

// watchLoop returns a function that shows the progress and the news of a loop.
func (r *run) watchLoop(bar *progressBar, news *view.LoopNews) func(*tasks.Loop) {
	var meter console.RoundMeter
	return func(l *tasks.Loop) {
		for _, text := range news.Next(l) {
			r.io.Message("%s", text)
		}
		bar.set(int64(console.RoundsRun(l)), int64(l.Rounds), view.LoopProgress(l, meter.Figures(l, time.Now())))
	}
}

// showDetached tells the user how to return to a loop that runs without the notebook.
func (r *run) showDetached(o pxOptions, report *tasks.StepReport, choice string) {
	if o.detach && report.Loop.State == tasks.Running {
		r.out.note("Loop %s runs in the farm. To wait for it, run the cell with this first line:\n%s %s", report.ID, o.firstLine(report.ID, view.StepResumeValue(report)), choice)
	}
}

// showNotices shows the notices of a step, and the end of a loop that has succeeded.
func (r *run) showNotices(report *tasks.StepReport) {
	for _, notice := range report.Notices {
		r.io.Message("%s", notice)
	}
	if l := report.Loop; l != nil && l.State == tasks.Succeeded {
		r.out.note("The %s.", view.LoopSummary(l))
	}
}

// firstLine returns the magic that returns to a step, without its targets. resume can be empty.
func (o pxOptions) firstLine(id, resume string) string {
	line := "%%px"
	if o.messages {
		line += " --messages"
	} else if o.partsOnly {
		line += " --messages=false"
	}
	if o.rounds > 0 {
		line += fmt.Sprint(" --rounds ", o.rounds)
	}
	if o.storeEvery > 0 {
		line += fmt.Sprint(" --store-every ", o.storeEvery)
	}
	if o.retries > 0 {
		line += fmt.Sprint(" --retries ", o.retries)
	}
	if o.cpus > 0 {
		line += fmt.Sprint(" --cpus ", o.cpus)
	}
	if o.memory > 0 {
		line += " --memory " + resources.FormatSize(o.memory)
	}
	line += " --id " + id
	if resume != "" {
		line += " --resume " + resume
	}
	return line
}

// withRemedy extends the error of a step by the changed targets, and by the way to complete it.
func (o pxOptions) withRemedy(err error, report *tasks.StepReport, choice string) error {
	mayHaveChanged := len(report.Changed)+len(report.Unknown) > 0 || report.Loop != nil
	if !mayHaveChanged && o.id == "" { // the user can simply run the cell again
		return err
	}
	state, purpose := view.StepOutcome(report), "To complete the step"
	if report.Loop != nil {
		state, purpose = view.LoopSummary(report.Loop), "To continue the loop"
	}
	e := *asCellError(err)
	lines := append([]string{cmp.Or(e.text, e.message)}, view.FailedMessages(report)...)
	lines = append(lines, state)
	if l := report.Loop; l != nil && l.Stopping && !l.Storing {
		lines = append(lines, taskopts.CutAdvice(l.ID))
	}
	lines = append(lines, purpose+", run the cell with this first line:", o.firstLine(report.ID, view.StepResumeValue(report))+" "+choice)
	e.text = strings.Join(lines, "\n")
	return &e
}

// warnOfMessages warns if the variables of the targets may lack the effects of messages.
func (r *run) warnOfMessages(targets []string) error {
	warning, err := view.MessageWarning(r.workCtx, r.conn.View(targets...), "%%px")
	if warning != "" {
		r.io.Message("%s", warning)
	}
	return err
}

// warnOfLoop warns before a step runs among the tasks of a loop.
func (r *run) warnOfLoop(id string, targets []string) error {
	warning, err := view.LoopWarning(r.workCtx, r.conn, id, targets)
	if warning != "" {
		r.io.Message("%s", warning)
	}
	return err
}
