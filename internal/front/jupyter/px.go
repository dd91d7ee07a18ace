package jupyter

import (
	"cmp"
	"flag"
	"fmt"
	"strings"

	"farm/engine/cell"
	"farm/internal/front/assist"
	"farm/internal/front/view"
	"farm/internal/resources"
	"farm/tasks"
)

// pxOptions are the flags of %%px.
type pxOptions struct {
	messages      bool
	id, resume    string
	retries, cpus int
	memory        int64
}

func pxFlags(f *flag.FlagSet, o *magicOptions) {
	f.BoolVar(&o.px.messages, "messages", false, "")
	f.StringVar(&o.px.id, "id", "", "")
	f.StringVar(&o.px.resume, "resume", "", "")
	f.IntVar(&o.px.retries, "retries", 0, "")
	f.IntVar(&o.px.cpus, "cpus", 0, "")
	f.Func("memory", "", func(text string) (err error) {
		o.px.memory, err = resources.ParseSize(text)
		return err
	})
}

// parallel runs %%px. It shows the output of each namespace when that and all earlier ones have finished.
func (r *run) parallel(s step) error {
	targets, choice, err := r.findTargets(r.work, r.conn, s.args)
	if err != nil {
		return err
	}
	if strings.TrimSpace(s.code) == "" {
		return r.noteChoice(choice)
	}
	o := s.options.px
	resumed, err := view.Resumed(r.work, r.conn, o.resume)
	if err != nil {
		return err
	}
	if err := r.noteChange(s, targets, choice); err != nil {
		return err
	}
	group := r.conn.View(targets...)
	if o.messages {
		group = group.WithMessages()
	}
	bar := r.out.progressBar()
	defer bar.remove()
	failures, ids := map[string]error{}, map[string]string{}
	task := tasks.Task{ID: o.id, Timeout: r.timeout, Retries: o.retries, CPUs: o.cpus, Memory: o.memory}
	report, err := group.Step(r.work, task, tasks.StepOptions{
		Cancel: true,
		Resume: resumed,
		Prepare: func(t *tasks.Task) error {
			t.Source = cell.Replacing(assist.New(r.conn, t.Namespace).Rasterize(r.work, s.code))
			return assist.CheckIn(r.work, r.conn, t.Namespace, "", t.Source)
		},
		Progress: func(ended, total, messages, failed int) {
			if ended < total || messages > 0 {
				bar.set(int64(ended), int64(total), view.MessageProgress(messages, failed))
			}
		},
		Result: func(target string, info *tasks.Info, err error) {
			failures[target] = err
			if info != nil {
				ids[target] = info.ID
				r.showLabelled(r.label(target), info)
			}
		},
	})
	if err == nil || report == nil {
		return err
	}
	ofCells := r.forEach(targets, func(i int) error {
		target := targets[i]
		if id := ids[target]; id != "" {
			assist.RemoveTypo(r.wait, r.io, r.conn, id, failures[target])
		}
		return r.explain(failures[target], target, s.code)
	})
	if ofCells != nil {
		err = ofCells
	} else if len(report.Messages.Failed) > 0 {
		err = &cellError{kind: "error", message: "a message has failed"}
	}
	if strings.ContainsAny(choice, "*?[") { // a pattern can match other namespaces later
		choice = view.Selection(targets)
	}
	return o.withRemedy(err, report, choice)
}

// withRemedy adds to the error of a step where the step has taken effect, and how to complete it.
func (o pxOptions) withRemedy(err error, report *tasks.StepReport, choice string) error {
	if len(report.Changed)+len(report.Unknown) == 0 && o.id == "" { // the user can simply run the cell again
		return err
	}
	line := "%%px"
	if o.messages {
		line += " --messages"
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
	e := *describe(err)
	lines := append([]string{cmp.Or(e.text, e.message)}, view.FailedMessages(report.Messages.Failed)...)
	lines = append(lines, view.StepEffects(report), "To complete the step, run the cell with this first line:",
		fmt.Sprintf("%s --id %s --resume %s %s", line, report.ID, view.StepRest(report), choice))
	e.text = strings.Join(lines, "\n")
	return &e
}

// warnOfMessages warns if the variables of the targets may lack the effects of messages.
func (r *run) warnOfMessages(targets []string) error {
	warning, err := view.MessageWarning(r.work, r.conn.View(targets...), "%%px")
	if warning != "" {
		r.io.Message("%s", warning)
	}
	return err
}
