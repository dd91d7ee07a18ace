package task

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view"
	"farm/internal/work/names"
	"farm/internal/work/source"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// filterFlags returns the flags that select tasks.
func filterFlags(f *tasks.Filter) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "ns", Usage: "select only tasks in `NAMESPACE`. It may be a list (a,b), a glob ('c*') or a range ('c{0..3}')", Destination: &f.Namespace},
		&cli.StringFlag{Name: "job", Usage: "select only tasks of `JOB`", Destination: &f.Job},
		&cli.StringFlag{Name: "parent", Usage: "select only tasks that the task `ID` submitted", Destination: &f.Parent},
		&cli.GenericFlag{Name: "by", Usage: "select only tasks of the token `ID`", Value: cmdline.Setter(func(text string) error {
			f.By = text
			return names.CheckTokenFilter(text)
		})},
		&cli.StringFlag{Name: "queue", Usage: "select only tasks in `QUEUE`", Destination: &f.Queue},
		&cli.StringFlag{Name: "key", Usage: "select only tasks that were submitted with --key `KEY`", Destination: &f.Key},
		&cli.StringFlag{Name: "handler", Usage: "select only tasks that call the handler `NAME`", Destination: &f.Handler},
		&cli.StringFlag{Name: "method", Usage: "select only tasks that call the method `TYPE.METHOD`", Destination: &f.Method},
		&cli.GenericFlag{Name: "source", Usage: "select only tasks from `SOURCE`: " + strings.Join(source.Names(), ", "), Value: cmdline.Setter(func(text string) error {
			f.Source = text
			return source.CheckFilter(text)
		})},
		cmdline.LabelFlag("select only tasks that need the label `KEY=VALUE`; may be repeated", &f.Labels),
		&cli.StringFlag{Name: "worker", Usage: "select only tasks that run or ended on the worker `ID`", Destination: &f.Worker},
		&cli.StringFlag{Name: "cause", Usage: "select only tasks that failed with `CAUSE`: a kind such as timeout, or \"KIND: MESSAGE\", where # stands for any number or quoted text", Destination: &f.Cause},
		&cli.StringFlag{Name: "error", Usage: "select only tasks with `TEXT` in the error of an attempt, in any case", Destination: &f.ErrorText},
		&cli.StringFlag{Name: "waiting", Usage: "select only queued tasks that wait for `REASON`, as the dashboard names it", Destination: &f.Waiting},
		pastTimeFlag("since", "select only tasks that ended (if unfinished: were submitted) since `TIME`: an age such as 2h, a date, or RFC 3339", &f.Since),
		pastTimeFlag("until", "select only tasks that ended (if unfinished: were submitted) before `TIME`", &f.Until),
	}
}

// pastTimeFlag returns a flag for a time that can also be given as an age.
func pastTimeFlag(name, usage string, to *time.Time) cli.Flag {
	return &cli.GenericFlag{Name: name, Usage: usage, Value: cmdline.Setter(func(text string) (err error) {
		*to, err = parsePastTime(text, time.Now())
		return err
	})}
}

// parsePastTime parses an age or a time. A time without a zone is in the zone of now.
func parsePastTime(text string, now time.Time) (time.Time, error) {
	if age, err := taskopts.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age), nil
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil && !t.IsZero() {
			return t, nil
		}
	}
	return time.Time{}, errors.New("is not an age such as 90m or 48h, or a time such as 2026-03-01 or 2026-03-01T12:00:00Z")
}

func stateNames(states []tasks.State) (list []string) {
	for _, s := range states {
		list = append(list, string(s))
	}
	return list
}

// stateFlag returns the flag that selects tasks in one of the given states.
func stateFlag(usage string, to *tasks.State, states ...tasks.State) cli.Flag {
	valid := stateNames(states)
	return &cli.GenericFlag{Name: "state", Usage: usage, Value: cmdline.Setter(func(text string) error {
		if text != "" && !slices.Contains(valid, text) {
			return fmt.Errorf("is not one of %s", strings.Join(valid, ", "))
		}
		*to = tasks.State(text)
		return nil
	})}
}

// isSelective reports whether f selects tasks by more than their state.
func isSelective(f *tasks.Filter) bool { return filterText(f) != "" }

// filterText describes a filter in words that follow "tasks".
func filterText(f *tasks.Filter) string {
	var b strings.Builder
	conditions := []struct{ words, value string }{
		{" in namespace ", f.Namespace}, {" of job ", f.Job}, {" submitted by ", f.Parent}, {" of token ", f.By},
		{" in queue ", f.Queue}, {" with key ", f.Key}, {" of handler ", f.Handler}, {" of method ", f.Method},
		{" with source ", f.Source}, {" on worker ", f.Worker}, {" with cause ", f.Cause},
		{" with error text ", f.ErrorText}, {" waiting for ", f.Waiting},
	}
	for _, c := range conditions {
		if c.value != "" {
			b.WriteString(c.words + c.value)
		}
	}
	if len(f.Labels) > 0 {
		b.WriteString(" with " + view.LabelsAndHandlers(f.Labels, nil))
	}
	if !f.Since.IsZero() {
		b.WriteString(" since " + f.Since.Format(time.RFC3339))
	}
	if !f.Until.IsZero() {
		b.WriteString(" until " + f.Until.Format(time.RFC3339))
	}
	return b.String()
}
