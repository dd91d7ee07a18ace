package tasks

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
)

// Filter selects tasks. Each field that is not empty is a condition.
type Filter struct {
	// Namespace is a name, or a selection as for Client.Select, with at most 100 patterns. A
	// pattern also selects the tasks of namespaces that do not exist, but never a task without a
	// namespace.
	Namespace  string
	Job        string
	Parent     string // ID of the task that submitted them
	State      State
	Queue, Key string            // changes of a namespace, such as Set, have no queue
	Handler    string            // name of the handler that they call
	Labels     map[string]string // labels that they require; they may require others too
	Limit      int               // most tasks to return; 0 means 100
	By         string            // ID of their token

	Worker string // ID of the worker on which they run or ended
	// Cause selects failed tasks, or retrying ones with that State. It is a kind such as "timeout",
	// a FailureGroup.Cause, or the first line of a cause, such as "error: HTTP 404 for #". There,
	// "#" stands for any quoted text or word with a digit.
	Cause     string
	ErrorText string // text in their error or in Info.Causes, in any case
	Waiting   string // WaitingGroup.Reason of queued tasks
	Method    string // method that they call, such as Account.Deposit
	Source    string // as in Info, such as "timer"
	// Since and Until limit the end of finished tasks, and the submission of others. Until is
	// exclusive.
	Since, Until time.Time
	// WithoutCautions leaves out the tasks that have Info.Cautions. RetryAll then leaves out
	// the tasks of jobs and those with unused unique keys too, and yields no error for any of them.
	WithoutCautions bool
	// WithoutReplaced leaves out the tasks that a retry of their job has replaced, as the numbers
	// in Overview do.
	WithoutReplaced bool
	// Accept has the codes of the cautions despite which RetryAll retries a task, such as
	// "overtaken". Other methods ignore it.
	Accept []string
}

// request returns the request for the filter, without its limit and the conditions that need an
// index.
func (f *Filter) request() (*api.ListTasks, error) {
	if err := checkGroupFilter(f.Namespace); err != nil {
		return nil, err
	}
	if err := checkMethodFilter(f.Method); err != nil {
		return nil, err
	}
	if err := checkSourceFilter(f.Source); err != nil {
		return nil, err
	}
	o := taskopts.Values{Labels: f.Labels}
	if err := o.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	q := &api.ListTasks{Namespace: f.Namespace, Job: f.Job, Parent: f.Parent, By: f.By, State: string(f.State), Queue: f.Queue, Key: f.Key, Needs: kinds.LabelCapabilities(f.Labels)}
	if f.Handler != "" {
		q.Needs = append(q.Needs, kinds.HandlerPrefix+f.Handler)
	}
	return q, nil
}

// needsIndex reports whether the filter has conditions that a node can answer only by searching its
// index of tasks, and not by reading their records.
func (f *Filter) needsIndex() bool {
	hasDerivedState := f.State.isPartOfFailed() || f.State == Retrying
	hasIndexedField := cmp.Or(f.Worker, f.Cause, f.ErrorText, f.Waiting, f.Method, f.Source) != ""
	hasTimeRange := !f.Since.IsZero() || !f.Until.IsZero()
	return hasDerivedState || hasIndexedField || hasTimeRange || f.WithoutCautions || f.WithoutReplaced
}

// checkMethodFilter checks Filter.Method.
func checkMethodFilter(method string) error {
	if method != "" && (kinds.ReceiverOf(method) == "" || strings.ContainsAny(method, "*?, ")) {
		return fmt.Errorf("%w: %.200q is not the name of one method with its type, such as Account.Deposit", ErrInvalid, method)
	}
	return nil
}
