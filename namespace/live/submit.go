package live

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"

	"farm/engine/cell"
	"farm/internal/taskopts"
	"farm/internal/text/plainjson"
	ns "farm/namespace"
	"farm/namespace/internal/farm"
)

// submissions collects the tasks that a run submits. The cell adds them from any goroutine.
type submissions struct {
	task    *ns.TaskInfo
	source  string // source of the running cell
	sources *sourceChecker
	lim     ns.Limits
	notes   // how the code waits
	checkpointLink

	mu     sync.Mutex // guards the following fields and sources
	closed bool
	list   []ns.Submission
	bytes  int
	err    *ns.SubmitError // the first error; the run fails with it
}

// submit implements farm.Submit. If the task is invalid, submit panics, and the run fails.
func (s *submissions) submit(t farm.Task) string {
	return s.submitWith("farm.Submit", t, farm.Needs{}, nil)
}

// submitWith is submit for the named function of package farm. encoded is as in ns.Submission.
func (s *submissions) submitWith(function string, t farm.Task, n farm.Needs, encoded [][]byte) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		panic(function + ": the task has already ended")
	case s.err == nil:
		id, err := s.add(t, n, encoded)
		if err == nil {
			return id
		}
		s.err = &ns.SubmitError{Number: len(s.list) + 1, Task: t.ID, Err: err}
	}
	panic(function + ": " + s.err.Error())
}

func (s *submissions) add(t farm.Task, needs farm.Needs, encoded [][]byte) (string, error) {
	if len(s.list) == ns.MaxSubmissions {
		return "", &ns.LimitError{What: "tasks that a task submits", Limit: ns.MaxSubmissions, Got: int64(len(s.list) + 1)}
	}
	x, err := s.convert(t, needs)
	if err != nil {
		return "", err
	}
	x.Encoded = encoded
	if s.bytes+x.Size() > ns.MaxSubmissionBytes {
		s.dropSecondForms(&x)
	}
	n := s.bytes + x.Size()
	if n > ns.MaxSubmissionBytes {
		return "", &ns.LimitError{What: "bytes of the tasks that a task submits", Limit: ns.MaxSubmissionBytes, Got: int64(n)}
	}
	if err := s.checkSource(&x); err != nil {
		return "", err
	}
	if x.ID == "" && s.task.ID != "" {
		x.ID = taskopts.ChildID(s.task.ID, len(s.list)+1)
	}
	s.bytes = n
	s.list = append(s.list, x)
	return x.ID, nil
}

func (s *submissions) convert(t farm.Task, n farm.Needs) (x ns.Submission, err error) {
	bad := func(f string, a ...any) error { return fmt.Errorf("%w: %s", ns.ErrBadSubmission, fmt.Sprintf(f, a...)) }
	switch {
	case t.InJob && s.task.Job == "":
		return x, bad("InJob is set, but the task that submits it does not belong to a job")
	case t.Handler != "":
		if err := checkHandlerTask(&t); err != nil {
			return x, err
		}
	case t.Input != "":
		return x, bad("Input needs a Handler; for a Call, use Inputs")
	case t.Source == "" && t.Call == "" && !t.InJob:
		return x, bad("set Source, Call or Handler")
	case len(t.Inputs) > 0 && t.Call == "" && !t.InJob:
		return x, bad("Inputs need a Call, the function that receives them")
	case len(t.Source) > s.lim.Source:
		return x, &ns.LimitError{What: "source", Limit: int64(s.lim.Source), Got: int64(len(t.Source))}
	case len(t.Inputs) > s.lim.Inputs:
		return x, &ns.LimitError{What: "inputs", Limit: int64(s.lim.Inputs), Got: int64(len(t.Inputs))}
	case !ns.KnownEngine(ns.ParseEngine(t.Engine)):
		return x, bad("unknown Engine %q: use vm or yaegi", t.Engine)
	}
	x = ns.Submission{ID: t.ID, Namespace: t.Namespace, Source: t.Source, Call: t.Call, Args: maps.Clone(t.Args), Files: maps.Clone(t.Files),
		Engine: ns.ParseEngine(t.Engine), Handler: t.Handler}
	optionsOfTask.Copy(&x.Options, &t)
	optionsOfNeeds.Copy(&x.Options, &n)
	x.Options.Unshare() // the cell can change its lists and maps afterwards
	if err := x.Options.Check(); err != nil {
		return x, bad("%v", err)
	}
	for i, in := range t.Inputs {
		if !json.Valid([]byte(in)) {
			return x, bad("input %d is not valid JSON: encode it with farm.Input", i+1)
		}
		x.Inputs = append(x.Inputs, json.RawMessage(in))
	}
	if t.Input != "" {
		x.Input = json.RawMessage(t.Input)
	}
	if t.InJob {
		x.Job = s.task.Job
	}
	return x, nil
}

// checkHandlerTask returns an error if a task for a handler has fields that only cells can
// use.
func checkHandlerTask(t *farm.Task) error {
	switch {
	case t.Source != "" || t.Call != "" || len(t.Inputs) > 0 || len(t.Files) > 0:
		return fmt.Errorf("%w: a task with a Handler has an Input, but no Source, Call, Inputs or Files", ns.ErrBadSubmission)
	case t.Namespace != "" || t.Engine != "":
		return fmt.Errorf("%w: a task with a Handler has no Namespace and no Engine, because the handler runs in its worker's process", ns.ErrBadSubmission)
	case t.Input != "" && !json.Valid([]byte(t.Input)):
		return fmt.Errorf("%w: Input is not valid JSON: encode it with farm.Input", ns.ErrBadSubmission)
	}
	return nil
}

// These copiers convert the options of a task to the form that clients use too. Needs are a type of their own,
// because namespaces keep values of farm.Task, and a release cannot read one that has further fields.
var (
	optionsOfTask  = taskopts.NewCopier[taskopts.Values, farm.Task]()
	optionsOfNeeds = taskopts.NewCopier[taskopts.Values, farm.Needs]()
)

// checkSource checks the source of a submitted task. For a private namespace, it compiles
// the source completely. For a named namespace, it checks only the syntax, because the
// declarations can change before the task starts.
func (s *submissions) checkSource(x *ns.Submission) error {
	switch {
	case x.Source == "":
		return nil
	case x.Namespace == "":
		return s.sources.program(x.Source, x.Call, x.Engine)
	}
	return s.sources.syntax(x.Source)
}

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
	}
	s.list = s.list[:mark]
}

// close returns the submitted tasks. Code that still runs can then submit no more.
func (s *submissions) close() []ns.Submission {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.list
}

// encodeInput implements farm.Input. It returns JSON: null without arguments, the value of
// a single argument, or an array.
func encodeInput(args ...any) string {
	b, err := plainjson.Arguments(args)
	if err != nil {
		panic("farm.Input: " + err.Error())
	}
	return string(b)
}

// sourceChecker checks the source of submitted tasks. It caches the results, because a task
// often submits the same source many times.
type sourceChecker struct {
	compilers map[string]*cell.Compiler // by engine
	results   map[sourceKey]error
}

// sourceKey identifies a check: either of a program for an engine with the function to
// call, or of the syntax of a cell.
type sourceKey struct {
	source, call, engine string
	syntax               bool
}

// Limits of the cache of a sourceChecker.
const (
	maxChecked      = 200     // results
	maxCheckedBytes = 8 << 20 // bytes of source that a compiler reads before it is replaced
)

func (k *sourceChecker) program(source, call, engine string) error {
	return k.once(sourceKey{source: source, call: call, engine: cmp.Or(engine, ns.DefaultEngine)}, func(comp *cell.Compiler) error {
		env, err := ns.Env(comp, nil)
		if err != nil {
			return err
		}
		u, err := comp.Compile(env, source)
		if err != nil || call == "" {
			return err
		}
		_, err = comp.CompileCall(u.Env, call)
		return err
	})
}

func (k *sourceChecker) syntax(source string) error {
	return k.once(sourceKey{source: source, engine: ns.DefaultEngine, syntax: true}, func(comp *cell.Compiler) error { return comp.CheckSyntax(source) })
}

func (k *sourceChecker) once(key sourceKey, check func(*cell.Compiler) error) error {
	if c := k.compilers[key.engine]; k.compilers == nil || len(k.results) >= maxChecked || c != nil && c.Size() > maxCheckedBytes {
		k.compilers, k.results = map[string]*cell.Compiler{}, map[sourceKey]error{}
	}
	if err, known := k.results[key]; known {
		return err
	}
	if k.compilers[key.engine] == nil {
		k.compilers[key.engine] = cell.NewCompilerFor(ns.Target(key.engine))
	}
	err := check(k.compilers[key.engine])
	if _, ok := errors.AsType[*ns.MissingImportsError](err); ok { // only the new task can read them
		err = nil
	}
	k.results[key] = err
	return err
}
