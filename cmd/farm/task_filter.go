package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/tasks"
)

// filterFlags returns the flags that select tasks.
func filterFlags(f *tasks.Filter) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "ns", Usage: "select only tasks in `NAMESPACE`", Destination: &f.Namespace},
		&cli.StringFlag{Name: "job", Usage: "select only tasks of `JOB`", Destination: &f.Job},
		&cli.StringFlag{Name: "parent", Usage: "select only tasks that the task `ID` submitted", Destination: &f.Parent},
		&cli.StringFlag{Name: "by", Usage: "select only tasks of the token `ID`", Destination: &f.By},
		&cli.StringFlag{Name: "queue", Usage: "select only tasks in `QUEUE`", Destination: &f.Queue},
		&cli.StringFlag{Name: "key", Usage: "select only tasks that were submitted with --key `KEY`", Destination: &f.Key},
		&cli.StringFlag{Name: "handler", Usage: "select only tasks that call the handler `NAME`", Destination: &f.Handler},
		labelFlag("select only tasks that need the label `KEY=VALUE`; may be repeated", &f.Labels),
	}
}

// stateFlag returns the flag that selects tasks in one of the given states.
func stateFlag(usage string, to *tasks.State, states ...tasks.State) cli.Flag {
	var names []string
	for _, s := range states {
		names = append(names, string(s))
	}
	return &cli.GenericFlag{Name: "state", Usage: usage, Value: setter(func(text string) error {
		if text != "" && !slices.Contains(names, text) {
			return fmt.Errorf("is not one of %s", strings.Join(names, ", "))
		}
		*to = tasks.State(text)
		return nil
	})}
}

// isSelective reports whether f selects tasks by more than their state.
func isSelective(f *tasks.Filter) bool {
	return f.Namespace != "" || f.Job != "" || f.Parent != "" || f.By != "" || f.Queue != "" || f.Key != "" || f.Handler != "" || len(f.Labels) > 0
}

// filterText describes a filter in words that follow "tasks".
func filterText(f *tasks.Filter) string {
	var b strings.Builder
	for _, x := range [][2]string{{" in namespace ", f.Namespace}, {" of job ", f.Job}, {" submitted by ", f.Parent}, {" of token ", f.By}, {" in queue ", f.Queue}, {" with key ", f.Key}, {" of handler ", f.Handler}} {
		if x[1] != "" {
			b.WriteString(x[0] + x[1])
		}
	}
	if len(f.Labels) > 0 {
		b.WriteString(" with " + labelsAndHandlers(f.Labels, nil))
	}
	return b.String()
}
