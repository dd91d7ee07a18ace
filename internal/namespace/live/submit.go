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

// submissions collects the tasks that a run submits. The cell adds them from any goroutine.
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

	mu        sync.Mutex // guards the following fields and sources
	closed    bool
	list      []ns.Submission
	bytes     int
	arguments int             // how many of these bytes are arguments of messages
	shortened int             // number of first tasks in list whose redundant JSON has been dropped
	err       *ns.SubmitError // the first error; the run fails with it
}

// submit implements farm.Submit. If the task is invalid, submit panics, and the run fails.
func (s *submissions) submit(t farm.Task) string {
	return s.submitWith("farm.Submit", t, farm.Needs{}, farm.Options{}, nil)
}

// submitWith is submit for the named function of package farm. encoded has the encoded arguments of
// a message, and is nil for other tasks.
func (s *submissions) submitWith(function string, t farm.Task, n farm.Needs, o farm.Options, encoded [][]byte) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		panic(function + ": the task has already ended")
	}
	var id string
	if s.err == nil {
		id, s.err = s.add(t, n, o, encoded)
	}
	if s.err != nil {
		panic(function + ": " + s.err.Error())
	}
	return id
}

func (s *submissions) add(t farm.Task, n farm.Needs, o farm.Options, encoded [][]byte) (string, *ns.SubmitError) {
	next := subtask.Task{ID: t.ID, Namespace: t.Namespace, Source: t.Source, Call: t.Call, Inputs: t.Inputs, Args: t.Args, InJob: t.InJob,
		Files: t.Files, Engine: t.Engine, Handler: t.Handler, Input: t.Input, Encoded: encoded}
	optionsOfTask.Copy(&next.Values, &t)
	optionsOfNeeds.Copy(&next.Values, &n)
	furtherOptions.Copy(&next.Values, &o)
	submitter := subtask.Submitter{ID: s.task.ID, Base: s.task.SubtaskBase, Job: s.task.Job, Limits: s.lim, Submitted: len(s.list), CheckSource: s.sources.Check}
	submitter.SizeWith = s.sizeWith
	x, err := submitter.Check(&next)
	if err != nil {
		return "", err
	}
	s.list, s.bytes = append(s.list, x), s.bytes+x.Size()
	s.arguments += argumentBytes(&x)
	return x.ID, nil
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
	if s.err == nil {
		return nil
	}
	return s.err
}

// mark returns the number of submitted tasks, as an argument for truncate.
func (s *submissions) mark() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.list)
}

// truncate removes the tasks that were submitted after mark.
func (s *submissions) truncate(mark int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.list[mark:] {
		s.bytes -= s.list[mark+i].Size()
		s.arguments -= argumentBytes(&s.list[mark+i])
	}
	s.list = s.list[:mark]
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
