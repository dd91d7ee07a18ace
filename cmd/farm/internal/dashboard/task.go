package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/base/text/present"
	"farm/internal/command/argv"
	"farm/tasks"
)

const (
	maxChildren   = 10 // submitted tasks that the page of a task lists
	maxNamespaces = 16 // namespaces of a task in which its page looks for changes
)

// taskData is the data for the page of one task.
type taskData struct {
	*tasks.Info
	Outcome  taskOutcome
	Input    *shownInput // nil if farm no longer keeps it
	Source   []sourceLine
	Timeline []milestone
	Children *tasks.TaskPage
	Changes  []namespaceChanges // versions that the task has made and farm still keeps
	Unread   int                // namespaces beyond maxNamespaces
}

type namespaceChanges struct {
	Namespace string
	tasks.VersionChanges
}

// taskOutcome has the parts of a task that its page and a notebook both show.
type taskOutcome struct {
	Stdout, Stderr string
	End            string // the last bytes of a failed task's streams, if they are cut
	Cut            bool   // the end of the output is missing
	Error          string
	Result         *display
}

// outcomeOf returns the output, the error and the result of a task, each cut at textLimit bytes.
func (v *visit) outcomeOf(t *tasks.Info, textLimit int) taskOutcome {
	o := taskOutcome{
		Stdout: clip(t.Stdout, textLimit), Stderr: clip(t.Stderr, textLimit),
		End: t.StdoutEnd + t.StderrEnd,
		Cut: t.StdoutCut || t.StderrCut || max(len(t.Stdout), len(t.Stderr)) > textLimit,
	}
	if t.State == tasks.Running {
		o.Stdout = v.liveOutput(t)
	}
	if t.Error != nil {
		o.Error = clip(strings.Join(append([]string{t.Error.Error()}, t.Error.Stack...), "\n    "), textLimit)
	}
	o.Result = resultDisplay(t, textLimit)
	return o
}

// resultDisplay returns the short form of a task's result, or nil if it has none.
func resultDisplay(t *tasks.Info, textLimit int) *display {
	if size := listBytes(t); size > MaxValueBytes {
		return &display{Note: "The results have " + byteSize(size) + "."}
	}
	value := shownJSON(&tasks.Variable{JSON: resultOf(t), Type: t.Type, Shown: t.Shown})
	var text string
	switch {
	case t.Missing != "": // Missing says why the value has no JSON, and Shown has a part of it
		return &display{Text: clip(t.Shown, maxMessage), Note: t.Missing}
	case t.Kind == "command" && json.Unmarshal(value, &text) == nil: // its standard output, as a JSON string
		return &display{Text: clip(text, textLimit)}
	case len(value) > maxPreviewBytes && !isPicture(value, t.Type):
		return &display{Text: present.JSONText(value, maxLine), Note: "The result has " + byteSize(int64(len(value))) + "."}
	case value != nil:
		return new(preview(value, t.Type, address("picture", "task", t.ID), maxMessage))
	}
	return nil
}

// listBytes returns the size of the results that resultOf would have to copy into a list.
func listBytes(t *tasks.Info) (size int64) {
	if t.Value != nil {
		return 0
	}
	for _, r := range t.Results {
		size += int64(len(r))
	}
	return size
}

// resultOf returns the value of a task, or the list of its results.
func resultOf(t *tasks.Info) json.RawMessage {
	if t.Value != nil || len(t.Results) == 0 {
		return t.Value
	}
	list, _ := json.Marshal(t.Results) // farm accepts only valid JSON as a result
	return list
}

// shownInput is a tasks.TaskInput within the limits of a page.
type shownInput struct {
	Kind, Call, Source, Input string
	Inputs                    *grid
	Omitted                   int // inputs that Inputs lacks
	Args                      []string
	Files                     map[string]uint64

	Line        string // command line, or the arguments of a program's function main
	Env         []string
	Attachments []attachment
}

// attachment is a program or a set of files, with its size.
type attachment struct {
	Name  string
	Bytes int64
}

// attachmentsOf returns the attachments whose size is not 0.
func attachmentsOf(list ...attachment) []attachment {
	return slices.DeleteFunc(list, func(a attachment) bool { return a.Bytes == 0 })
}

// inputOf returns the code and the input of a task, or nil if the farm no longer keeps them.
func (v *visit) inputOf(ctx context.Context, t *tasks.Info) (*shownInput, error) {
	return cached(ctx, v.account, address("input", "id", t.ID, "at", stamp(t.Submitted)), longTTL, func(ctx context.Context) (*shownInput, error) {
		in, err := v.client.TaskInput(ctx, t.ID)
		if err != nil {
			return nil, ignoreNotFound(err)
		}
		shown := &shownInput{Kind: in.Kind, Call: in.Call, Source: clip(in.Source, maxText), Input: present.JSONText(in.Input, maxText), Args: labelTexts(in.Args), Files: in.Files}
		shown.Line = clip(argv.Quote(slices.Concat(in.Command, in.Argv)), maxText)
		shown.Env = slices.Sorted(maps.Keys(in.Env)) // only the names, because values can be secrets
		shown.Attachments = attachmentsOf(attachment{"Program for " + strings.Join(in.Archs, " and "), in.ProgramBytes},
			attachment{"Shared files", in.SharedBytes}, attachment{"Input files", in.InputBytes})
		if n := min(len(in.Inputs), tasks.MaxChunk); n > 1 || (n == 1 && inputText(in.Inputs[0]) != "") {
			shown.Inputs = newGrid(int(in.First), present.NewTable(in.Inputs[:n]))
			shown.Omitted = len(in.Inputs) - n
		}
		return shown, nil
	})
}

// taskPage shows a task. Like "farm task show", it also takes the ID of a loop. A task that its
// loop no longer keeps leads to that loop.
func taskPage(ctx context.Context, v *visit) (*screen, error) {
	task, err := v.client.Get(ctx, strings.TrimSpace(v.arg("id")))
	if errors.Is(err, tasks.ErrNotFound) {
		s, loopErr := loopPage(ctx, v)
		if loopErr == nil || isUnanswered(loopErr) {
			return s, loopErr
		}
	}
	if err != nil {
		return nil, err
	}
	data := &taskData{Info: task, Outcome: v.outcomeOf(task, maxText)}
	err = loadInParallel(func() (err error) {
		data.Input, err = v.inputOf(ctx, task)
		if data.Input != nil {
			data.Source = markSource(data.Input.Source, task.Error)
		}
		return err
	}, func() error {
		attempts, err := v.client.Attempts(ctx, tasks.AttemptFilter{Task: task.ID, Limit: PageRows})
		data.Timeline = timelineOf(task, attempts)
		return ignoreNotFound(err)
	}, func() (err error) {
		if task.State == tasks.Succeeded {
			data.Children, err = v.client.Search(ctx, tasks.Filter{Parent: task.ID, Limit: maxChildren}, "")
		}
		return ignoreNotFound(err)
	}, func() error { return data.loadChanges(ctx, v) })
	s := &screen{Title: "Task " + task.ID, Command: command("task show", task.ID), Data: data}
	if task.State == tasks.Running {
		s.Every = quickRefresh
	} else if task.State != tasks.Succeeded {
		s.Every = normalRefresh
	}
	return s, err
}

// loadChanges finds the version that a succeeded task has created in its namespace, and in each
// namespace that it imports.
func (d *taskData) loadChanges(ctx context.Context, v *visit) error {
	if d.State != tasks.Succeeded {
		return nil
	}
	names := d.Imports
	if d.Namespace != "" {
		names = slices.Concat([]string{d.Namespace}, names)
	}
	changes := make([]namespaceChanges, min(len(names), maxNamespaces))
	var loads []func() error
	for i, name := range names[:len(changes)] {
		loads = append(loads, func() error {
			versions, err := v.client.Namespace(name).Changes(ctx)
			if k := slices.IndexFunc(versions, func(c tasks.VersionChanges) bool { return c.Task == d.ID }); k >= 0 {
				changes[i] = namespaceChanges{Namespace: name, VersionChanges: versions[k]}
			}
			return ignoreNotFound(err)
		})
	}
	err := loadInParallel(loads...)
	d.Unread = len(names) - len(changes)
	// An element is still empty if its namespace has no version of the task.
	d.Changes = slices.DeleteFunc(changes, func(c namespaceChanges) bool { return c.Namespace == "" })
	return err
}

func retryTask(ctx context.Context, v *visit) (next, message string, err error) {
	message = "The task runs again."
	_, err = v.client.Retry(withWarnings(ctx, &message), v.arg("id"))
	return address("task", "id", v.arg("id")), message, err
}

func cancelTask(ctx context.Context, v *visit) (next, message string, err error) {
	t, err := v.client.Cancel(ctx, v.arg("id"))
	if err == nil && t.State == tasks.Running {
		message = "The worker stops the task."
	}
	return address("task", "id", v.arg("id")), message, err
}

func removeTask(ctx context.Context, v *visit) (next, message string, err error) {
	if err := v.client.Drop(ctx, v.arg("id")); err != nil {
		return address("task", "id", v.arg("id")), "", err
	}
	return "tasks?state=failed", fmt.Sprintf("Task %s is removed.", v.arg("id")), nil
}

// IsSkipped reports whether the task has not run, because an earlier job of its pipeline lacks a result.
func (d *taskData) IsSkipped() bool { return errors.Is(d.Err(), tasks.ErrSkipped) }
