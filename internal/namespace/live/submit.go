package live

import (
	"sync"
	"sync/atomic"

	"farm/internal/base/text/plainjson"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/farm"
	"farm/internal/namespace/subtask"
	"farm/internal/work/taskopts"
)

// submissions collects the tasks that a run submits. It also has the other state that the code of a
// run reaches through the host: how it waits, its checkpoint and its vote. The cell uses it from
// any goroutine.
type submissions struct {
	task      *ns.TaskInfo
	source    string // source of the running cell
	sources   *subtask.Sources
	lim       ns.Limits
	omitsJSON bool // the receivers of messages can do without the JSON of arguments
	waitState      // how the code waits
	checkpointLink
	votesToStop atomic.Bool
	// The last large slice of numbers that was sent, whose encoding a broadcast reuses.
	lastNumbers atomic.Pointer[sentNumbers]

	mu             sync.Mutex // guards the following fields and sources
	closed         bool
	list           []ns.Submission
	bytes          int             // size of the tasks in list
	argumentBytes  int             // how many of these bytes are arguments of messages
	compactedCount int             // number of first tasks in list whose redundant JSON has been dropped
	err            *ns.SubmitError // the first error; the run fails with it
}

// submit implements farm.Submit. If the task is invalid, submit panics, and the run fails.
func (s *submissions) submit(task farm.Task) string {
	return s.submitWith("farm.Submit", task, farm.Needs{}, farm.Options{}, nil)
}

// submitWith is submit for the named function of package farm. encoded has the encoded arguments of
// a message, and is nil for other tasks.
func (s *submissions) submitWith(function string, task farm.Task, needs farm.Needs, opts farm.Options, encoded [][]byte) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		panic(function + ": the task has already ended")
	}
	var id string
	if s.err == nil {
		id, s.err = s.add(task, needs, opts, encoded)
	}
	if s.err != nil {
		panic(function + ": " + s.err.Error())
	}
	return id
}

// add checks a task and appends it to the list. It returns the task's ID. The caller must hold mu.
func (s *submissions) add(task farm.Task, needs farm.Needs, opts farm.Options, encoded [][]byte) (string, *ns.SubmitError) {
	next := subtask.Task{ID: task.ID, Namespace: task.Namespace, Source: task.Source, Call: task.Call, Inputs: task.Inputs, Args: task.Args, InJob: task.InJob,
		Files: task.Files, Engine: task.Engine, Handler: task.Handler, Input: task.Input, Encoded: encoded}
	optionsOfTask.Copy(&next.Values, &task)
	optionsOfNeeds.Copy(&next.Values, &needs)
	furtherOptions.Copy(&next.Values, &opts)
	submitter := subtask.Submitter{ID: s.task.ID, Base: s.task.SubtaskBase, Job: s.task.Job, Limits: s.lim, Submitted: len(s.list), CheckSource: s.sources.Check}
	submitter.SizeWith = s.sizeWith
	sub, err := submitter.Check(&next)
	if err != nil {
		return "", err
	}
	s.list = append(s.list, sub)
	s.bytes += sub.Size()
	s.argumentBytes += argumentBytes(&sub)
	return sub.ID, nil
}

// These copiers convert the options of a task to the form that clients use too. Needs and Options
// are types of their own, because namespaces keep values of farm.Task, and a release cannot read
// one that has further fields.
var (
	optionsOfTask  = taskopts.NewCopier[taskopts.Values, farm.Task]()
	optionsOfNeeds = taskopts.NewCopier[taskopts.Values, farm.Needs]()
	furtherOptions = taskopts.NewCopier[taskopts.Values, farm.Options]()
)

// firstError returns the error that must fail the run, or nil.
func (s *submissions) firstError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil { // a nil pointer would be an error that is not nil
		return nil
	}
	return s.err
}

// count returns the number of submitted tasks, as an argument for truncate.
func (s *submissions) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.list)
}

// truncate keeps only the given number of tasks, and removes the later ones.
func (s *submissions) truncate(count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.list[count:] {
		s.bytes -= s.list[count+i].Size()
		s.argumentBytes -= argumentBytes(&s.list[count+i])
	}
	s.list = s.list[:count]
}

// close returns the submitted tasks. Code that still runs can then submit no more.
func (s *submissions) close() []ns.Submission {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.lastNumbers.Store(nil)
	return s.list
}

// encodeInput implements farm.Input. It returns JSON: null without arguments, the value of
// a single argument, or an array.
func encodeInput(args ...any) string {
	b, err := plainjson.Arguments(args)
	if err == nil {
		err = plainjson.CheckArguments(args)
	}
	if err != nil {
		panic("farm.Input: " + err.Error())
	}
	return string(b)
}
