package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/base/memory/gcpace"
	"farm/internal/base/text"
	"farm/internal/base/wire/changes"
	"farm/internal/engine/cell"
	"farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/namespace/subtask"
	"farm/internal/program/protocol"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/worker/internal/outcome"
)

// liveEngine is the engine of real children. It runs cells with package live, and adds
// folds and the setting of variables.
type liveEngine struct {
	namespace *live.Loaded
	stderr    io.Writer
	current   struct { // the attempt that runs
		ctx     context.Context
		request *request
		whole   []changes.Whole
	}

	omitted []namespace.ItemName // large variables whose values the worker has not sent yet

	// loadedFold is the source of the fold program that the namespace certainly contains.
	// It is empty if unknown.
	loadedFold string
	// programs contains the analysed fold programs by source. An entry is nil if the
	// program does not compile alone.
	programs map[string]*foldProgram

	sources subtask.Sources // checks the subtasks of programs

	// These fields serve answerAll.
	nextDirectMessage     func()
	mayBeginDirectMessage func(began time.Time, allocated int64) bool
	usedCheckpoint        atomic.Bool
	allocations           gcpace.AllocationCounter
}

// maxPrograms is the number of analysed programs after which a child discards all of them.
const maxPrograms = 64

func newLiveEngine(h host) engine {
	e := &liveEngine{stderr: h.stderr, programs: map[string]*foldProgram{}, nextDirectMessage: h.nextDirectMessage, mayBeginDirectMessage: protocol.MayBeginDirectMessage}
	e.namespace = live.New(live.LoadOptions{Stdout: h.stdout, Stderr: h.stderr, Progress: h.progress, NextInput: h.nextInput, StackBytes: h.limits.stack,
		Limits:  namespace.Limits{Value: int(h.limits.value), Delta: int(h.limits.delta), Result: maxValueJSON},
		Storing: changes.Storing{InPlace: true, Gauge: h.gauge, Notes: e.reportWhole, OmitsJSON: e.omitsJSON},
		SaveCheckpoint: func(ctx context.Context, input int, data []byte) error {
			e.usedCheckpoint.Store(true) // answerAll then begins no further message
			_, err := h.checkpoint(ctx, input, data)
			return err
		},
		LoadCheckpoint: func(ctx context.Context, input int) ([]byte, error) { return h.checkpoint(ctx, input, nil) },
		Stuck: func(err error) {
			resp := failureResponse(e.current.ctx, e.current.request, err)
			resp.retireChild = true
			h.stuck(resp)
		}})
	// The first cell initializes the packages of the default engine, which takes 8 to 10
	// ms. Run one now, so that users do not wait.
	_, _ = e.namespace.Run(context.Background(), namespace.Run{Source: "1", Discard: true})
	return e
}

func (e *liveEngine) restore(items map[string][]byte) error {
	e.loadedFold, e.omitted = "", nil
	return e.namespace.Restore(items)
}

func (e *liveEngine) update(d delta) error {
	e.loadedFold = ""
	e.forgetReplaced(d)
	return e.namespace.Update(namespace.Delta(d))
}

func (e *liveEngine) run(ctx context.Context, req *request) *response {
	e.current.ctx, e.current.request, e.current.whole = ctx, req, nil
	resp := e.answerAll(ctx, req)
	resp.whole, resp.keeps = e.current.whole, e.namespace.HasWorkingCopy()
	return resp
}

func (e *liveEngine) omitsJSON() bool {
	req := e.current.request
	return req != nil && req.omitsJSON
}

func (e *liveEngine) reportWhole(w changes.Whole) {
	if len(e.current.whole) < changes.MaxWholes {
		e.current.whole = append(e.current.whole, w)
	}
}

func (e *liveEngine) answer(ctx context.Context, req *request) *response {
	e.omitted = append(e.omitted, req.omitted...)
	switch req.kind {
	case checkSubtask:
		return e.checkSource(ctx, req)
	case checkJob:
		return checkJobCode(req.value)
	case bindFields:
		return bindReceiver(req.items, req.value)
	case encodeWorkingCopy:
		return e.encodeWorkingCopy(ctx, req)
	}
	if req.set != "" {
		return e.setVariable(ctx, req)
	}
	if req.fold && len(req.inputs) == 0 {
		return &response{}
	}
	r := namespace.Run{
		Task: namespace.TaskInfo{ID: req.task, Namespace: req.namespace, Attempt: int(req.attempt), Job: req.job, Args: req.args, Files: req.files, Results: req.taskResults(),
			SubtaskBase: req.subtaskBase, RunAt: req.runAt},
		Source:  req.source,
		Call:    req.call,
		Engine:  e.engineFor(req),
		Discard: req.namespace == "",
		Encoded: req.encoded, InputType: req.inputType, Fold: req.forFold, Last: req.fold, Strict: req.strict,
		Imports: req.imports, Omitted: e.omitted, Message: req.message, Fit: req.fit, YieldAfter: req.yieldAfter, Stage: req.stage,
	}
	r.Task.CPUs, r.Task.Memory, r.Task.Resources = req.allotment.cpus, req.allotment.memory, req.units
	r.Task.Round, r.Task.Position, r.Task.Group = req.place.Round, req.place.Position, req.place.Group
	r.Inputs = slices.Grow(r.Inputs, len(req.inputs))
	for _, in := range req.inputs {
		r.Inputs = append(r.Inputs, in)
	}
	if req.fold {
		p, err := e.analyse(req)
		if err != nil {
			return failureResponse(ctx, req, err)
		}
		r.Source = e.missingSource(req, p)
	}
	e.loadedFold = ""
	res, err := e.runAndWarn(ctx, r, req)
	if err != nil {
		resp := failureResponse(ctx, req, err)
		resp.retireChild = resp.retireChild || e.namespace.Spent()
		resp.condition = e.namespace.Condition()
		return resp
	}
	if req.fold {
		e.loadedFold = req.source
	}
	e.forgetReplaced(delta(res.Delta))
	resp := successResponse(req, res)
	if req.mayPatch {
		resp.usePatches(e.namespace.Patches())
	}
	resp.condition = e.namespace.Condition()
	// After a failed call, a run that keeps nothing can succeed and still spoil the engine.
	resp.retireChild = resp.retireChild || e.namespace.Spent()
	if n := resp.results.Size(); n > outcome.MaxLargeResults {
		return &response{retireChild: true, failure: outcome.TooManyResults(n, outcome.MaxLargeResults)}
	}
	return resp
}

// engineFor returns the engine that a request asks for, or "" if the namespace decides.
func (e *liveEngine) engineFor(req *request) string {
	items := len(e.namespace.Items())
	if req.fold && items > 0 {
		return "" // the namespace already has one
	}
	return taskopts.ChooseEngine(req.engine, req.defaultEngine, items)
}

// runAndWarn runs a cell, and warns if it leaves a variable that stops the deployed methods of its
// namespace.
func (e *liveEngine) runAndWarn(ctx context.Context, r namespace.Run, req *request) (namespace.RunResult, error) {
	if req.mayKeep {
		return e.namespace.RunKeeping(ctx, r)
	}
	if len(req.receivers) == 0 {
		return e.namespace.Run(ctx, r)
	}
	warnings := namespace.WatchFields(e.namespace.Items(), req.receivers)
	res, err := e.namespace.Run(ctx, r)
	if err == nil {
		for _, text := range warnings(e.namespace.Items()) {
			fmt.Fprintln(e.stderr, "warning:", text)
		}
	}
	return res, err
}

// taskResults returns the results of the tasks on which this one depends.
func (req *request) taskResults() map[string]namespace.TaskResult {
	out := make(map[string]namespace.TaskResult, len(req.results)+len(req.missing))
	for id, b := range req.results {
		out[id] = namespace.TaskResult{JSON: b, Type: req.resultTypes[id]}
	}
	for id, why := range req.missing {
		out[id] = namespace.TaskResult{Missing: string(why)}
	}
	return out
}

func successResponse(req *request, res namespace.RunResult) *response {
	resp := &response{value: res.JSON, valueType: res.Type, valueMissing: res.Missing, valueShown: res.Shown, results: outcome.Results{Type: res.ResultType},
		delta: delta(res.Delta), imported: res.Imported, votesToStop: res.VotesToStop}
	if res.Display != "" {
		resp.valueShown = []byte(res.Display)
	}
	resp.results.JSON = slices.Grow(resp.results.JSON, len(res.Results))
	for _, r := range res.Results {
		if r.Error == "" {
			resp.results.Add(r.JSON, r.Encoded, r.Missing)
			resp.results.AddExact(r.Exact)
		} else {
			resp.results.AddError(r.Error)
		}
	}
	if res.Exact != nil && len(res.Results) == 0 {
		resp.results.Exact = [][]byte{res.Exact}
	}
	if resp.results.Size() > outcome.MaxLargeResults { // the JSON alone may fit
		resp.results.Exact = nil
	}
	if req.job != "" && req.namespace == "" { // an input of a job, and no fold
		resp.results.FailMissing()
	}
	if len(resp.results.Failed) > 0 {
		return partialFailure(req, resp, len(res.Submissions) > 0)
	}
	// The value of a fold or a message is the result of its last call.
	if (req.fold || req.message) && len(resp.results.JSON) > 0 {
		last := len(resp.results.JSON) - 1
		resp.value = resp.results.JSON[last]
		if len(resp.results.Missing) > 0 && resp.results.Missing[len(resp.results.Missing)-1].Index == last {
			resp.value, resp.valueMissing = nil, resp.results.Missing[len(resp.results.Missing)-1].Message
		}
		resp.results.JSON, resp.results.Missing = nil, nil
		resp.results.Exact = resp.results.Exact[min(last, len(resp.results.Exact)):]
	}
	for i := range res.Submissions {
		x := &res.Submissions[i]
		m, err := subtask.Request(x)
		if req.defaultEngine != "" && taskopts.RunsCell(m) {
			m.Work.DefaultEngine = req.defaultEngine
		}
		if req.omitsJSON && lacksJSON(m.Work) {
			m.Needs = kinds.WithLevel(m.Needs, kinds.ArgumentsLevel)
		}
		if i > 0 && slices.EqualFunc(x.Encoded, res.Submissions[i-1].Encoded, bytes.Equal) {
			m.Work.Encoded = nil // the worker takes them from the previous message
		}
		var b []byte
		if err == nil {
			if b, err = proto.Marshal(m); err != nil {
				err = cmp.Or(text.Check(m), err) // it is slow, but names the field
			}
		}
		if err != nil {
			f := &outcome.Failure{Kind: outcome.Invalid, Message: fmt.Sprintf("submission %d, task %s: %v", i+1, x.ID, err), Permanent: true}
			return &response{failure: f, retireChild: !res.Delta.Empty()} // the child has already applied the delta
		}
		resp.submitted = append(resp.submitted, b)
	}
	return resp
}

// partialFailure returns the response of a call that failed for some of its inputs. It contains the
// results of the others. In a job it omits them if those inputs have submitted tasks. A failed task
// submits nothing, so these inputs must not count as done.
func partialFailure(req *request, resp *response, submitted bool) *response {
	first := resp.results.Failed[0]
	f := resp.results.Failure(inputMessage(req, first.Index, first.Message))
	if submitted && req.job != "" && len(req.inputs) > 1 {
		return &response{failure: f}
	}
	return &response{failure: f, results: resp.results}
}

func inputMessage(req *request, i int, why string) string {
	if req.message {
		return why
	}
	return fmt.Sprintf("input %d: %s", req.first+uint64(i), why)
}

// rerunResponse returns the response for an error after which the task runs again without a
// failure, and nil for other errors.
func rerunResponse(req *request, err error) *response {
	if errors.Is(err, namespace.ErrWait) {
		return &response{failure: &outcome.Failure{Kind: outcome.Wait}}
	}
	f := &outcome.Failure{Kind: outcome.Incomplete, Message: err.Error()}
	if errors.Is(err, live.ErrWorkingCopy) {
		return &response{failure: f, mustEncode: true}
	}
	if e, ok := errors.AsType[*namespace.MissingValuesError](err); ok {
		return &response{failure: f, neededValues: e.Items}
	}
	e, ok := errors.AsType[*cell.MissingImportsError](err)
	if !ok {
		return nil
	}
	if slices.Contains(e.Namespaces, req.namespace) {
		f = &outcome.Failure{Kind: outcome.Compile, Permanent: true, Message: fmt.Sprintf("the code runs in namespace %q, so it cannot import it", req.namespace)}
	}
	return &response{failure: f, neededImports: e.Namespaces}
}

// failureResponse converts an error of package live into a response. If the engine stopped
// in the middle of something, the child is not used again.
func failureResponse(ctx context.Context, req *request, err error) *response {
	if resp := rerunResponse(req, err); resp != nil && ctx.Err() == nil {
		return resp
	}
	f := &outcome.Failure{Kind: outcome.Internal, Message: err.Error()}
	resp := &response{failure: f}
	var (
		compile    *namespace.CompileError
		notAllowed *namespace.NotAllowedError
		limit      *namespace.LimitError
		call       *namespace.CallError
		panicked   *namespace.PanicError
		exited     *namespace.ExitError
		kept       *namespace.UnserializableError
		goroutine  *namespace.GoroutineError
		engine     *namespace.EngineError
		submission *namespace.SubmitError
	)
	if errors.As(err, &panicked) {
		f.Stack = panicked.Stack
	}
	errors.As(err, &submission) // submission stays nil for other errors
	switch {
	case ctx.Err() != nil:
		f.Kind, resp.retireChild = outcome.Cancelled, true
	case errors.As(err, &goroutine):
		f.Kind, resp.retireChild = outcome.Goroutine, true
	case errors.As(err, &engine):
		f.Kind, f.Permanent = outcome.Conflict, true
	case errors.As(err, &compile):
		f.Kind, f.Permanent = outcome.Compile, true
	case errors.As(err, &notAllowed):
		f.Kind, f.Permanent = outcome.NotAllowed, true
	case errors.As(err, &call):
		f.Kind, f.Permanent = outcome.Call, call.Input < 0 // -1: the function itself is to blame
		if call.Input >= 0 {
			f.Message = inputMessage(req, call.Input, call.Err.Error())
		}
	case errors.As(err, &limit):
		f.Stack = limit.Stack
		f.Kind, f.Permanent = outcome.Limit, req.oversized()
	case panicked != nil:
		f.Kind, f.Message = outcome.Panic, panicked.Value
	case errors.As(err, &exited):
		f.Kind = outcome.Exit
	case errors.As(err, &kept):
		f.Kind = outcome.Unserializable
	case submission != nil:
		f.Kind = outcome.Invalid
	default:
		resp.retireChild = true
	}
	if submission != nil && ctx.Err() == nil {
		f.Message, f.Permanent = submission.Error(), true
	}
	return resp
}

// oversized reports whether the source or the inputs of a request exceed their limits, as they will
// in each attempt.
func (req *request) oversized() bool {
	return len(req.source) > namespace.DefaultMaxSource || len(req.inputs) > namespace.DefaultMaxInputs
}

// setVariable sets a variable to a JSON value. If that is impossible without an engine, it
// runs a temporary function with a parameter of the variable's type.
func (e *liveEngine) setVariable(ctx context.Context, req *request) *response {
	// The key of a variable begins with "v/". An omitted variable needs its value first.
	if name := (namespace.ItemName{Namespace: req.namespace, Key: "v/" + req.set}); slices.Contains(e.omitted, name) {
		return failureResponse(ctx, req, &namespace.MissingValuesError{Items: []namespace.ItemName{name}})
	}
	d, err := namespace.SetJSONStrict(e.namespace.Items(), req.set, req.value, req.strict)
	switch {
	case err == nil:
		if err := e.update(delta(d)); err != nil {
			return brokenChild(err)
		}
		return &response{delta: delta(d)}
	case !errors.Is(err, namespace.ErrNeedsEngine):
		return &response{failure: &outcome.Failure{Kind: outcome.Conflict, Message: err.Error(), Permanent: true}}
	}
	vars, bad := namespace.List(e.namespace.Items())
	if bad != nil {
		return brokenChild(bad)
	}
	i := slices.IndexFunc(vars, func(v namespace.VarInfo) bool { return v.Name == req.set })
	if i < 0 { // a new variable whose type does not follow from the JSON value
		return &response{failure: &outcome.Failure{Kind: outcome.Conflict, Message: err.Error(), Permanent: true}}
	}
	return e.setWithEngine(ctx, req, vars[i].Type)
}

func (e *liveEngine) setWithEngine(ctx context.Context, req *request, typ string) *response {
	fn := "farmSet"
	for n := 0; e.isDeclared(fn); n++ {
		fn = fmt.Sprintf("farmSet%d", n)
	}
	e.loadedFold = ""
	res, err := e.namespace.Run(ctx, namespace.Run{
		Task:    namespace.TaskInfo{ID: req.task, Namespace: req.namespace, Attempt: int(req.attempt)},
		Source:  fmt.Sprintf("func %s(v %s) { %s = v }", fn, typ, req.set),
		Call:    fn,
		Imports: req.imports, Omitted: e.omitted,
		Inputs: []json.RawMessage{req.value},
		Strict: req.strict,
	})
	if err != nil {
		resp := failureResponse(ctx, req, err)
		resp.retireChild = resp.retireChild || e.namespace.Spent()
		if resp.failure.Kind == outcome.Call {
			resp.failure.Kind, resp.failure.Permanent = outcome.Conflict, true
			resp.failure.Message = "the value does not fit the type of the variable: " + resp.failure.Message
		}
		return resp
	}
	// Remove the declaration of the temporary function, from the changes and from the engine.
	delete(res.Delta.Put, "d/"+fn)
	if err := e.update(delta{Delete: []string{"d/" + fn}}); err != nil {
		return brokenChild(err)
	}
	return &response{delta: delta(res.Delta)}
}

func (e *liveEngine) isDeclared(name string) bool {
	items := e.namespace.Items()
	// These prefixes begin the keys of declarations, variables and imports.
	for _, prefix := range []string{"d/", "v/", "i/"} {
		if _, ok := items[prefix+name]; ok {
			return true
		}
	}
	return false
}
