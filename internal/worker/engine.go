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

// This file runs in the child. It turns a request into a run of the live namespace, and the result
// or the error of that run into a response.

// The keys of a namespace's items begin with these prefixes.
const (
	declarationPrefix = "d/"
	variablePrefix    = "v/"
	importPrefix      = "i/"
)

// liveEngine is the engine of real children. It runs cells with package live, and adds
// folds and the setting of variables.
type liveEngine struct {
	namespace *live.Loaded
	stderr    io.Writer
	current   struct { // the attempt that runs
		ctx       context.Context
		request   *request
		slowSteps []changes.Whole // large variables that it has loaded or encoded as a whole
	}

	omitted []namespace.ItemName // large variables whose values the worker has not sent yet

	// loadedFold is the source of the fold program that the namespace certainly contains.
	// It is empty if unknown.
	loadedFold string
	// programs contains the analysed fold programs by source. An entry is nil if the
	// program does not compile alone.
	programs map[string]*foldProgram

	sources subtask.Sources // checks the subtasks of programs

	// These fields serve answerWithFurtherMessages.
	nextDirectMessage     func()
	mayBeginDirectMessage func(began time.Time, allocated int64) bool
	usedCheckpoint        atomic.Bool
	allocations           gcpace.AllocationCounter
}

// maxPrograms is the number of analysed programs after which a child discards all of them.
const maxPrograms = 64

func newLiveEngine(h host) engine {
	e := &liveEngine{
		stderr: h.stderr, programs: map[string]*foldProgram{},
		nextDirectMessage: h.nextDirectMessage, mayBeginDirectMessage: protocol.MayBeginDirectMessage,
	}
	e.namespace = live.New(live.LoadOptions{
		Stdout: h.stdout, Stderr: h.stderr, Progress: h.progress, NextInput: h.nextInput, StackBytes: h.limits.stack,
		Limits:  namespace.Limits{Value: int(h.limits.value), Delta: int(h.limits.delta), Result: maxValueJSON},
		Storing: changes.Storing{InPlace: true, Gauge: h.gauge, Notes: e.recordSlowStep, OmitsJSON: e.omitsJSON},
		SaveCheckpoint: func(ctx context.Context, input int, data []byte) error {
			e.usedCheckpoint.Store(true) // answerWithFurtherMessages then begins no further message
			_, err := h.checkpoint(ctx, input, data)
			return err
		},
		LoadCheckpoint: func(ctx context.Context, input int) ([]byte, error) { return h.checkpoint(ctx, input, nil) },
		Stuck: func(err error) {
			resp := failureResponse(e.current.ctx, e.current.request, err)
			resp.retireChild = true
			h.stuck(resp)
		},
	})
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
	e.current.ctx, e.current.request, e.current.slowSteps = ctx, req, nil
	resp := e.answerWithFurtherMessages(ctx, req)
	resp.slowSteps = e.current.slowSteps
	resp.keepsChanges = e.namespace.HasWorkingCopy()
	return resp
}

func (e *liveEngine) omitsJSON() bool {
	req := e.current.request
	return req != nil && req.omitsJSON
}

func (e *liveEngine) recordSlowStep(w changes.Whole) {
	if len(e.current.slowSteps) < changes.MaxWholes {
		e.current.slowSteps = append(e.current.slowSteps, w)
	}
}

// answer does the work of one request, without its further direct messages.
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
	if req.setVariable != "" {
		return e.setVariable(ctx, req)
	}
	if req.isFold && len(req.inputs) == 0 && !req.resetsFold {
		return &response{}
	}
	return e.runCell(ctx, req)
}

// runCell runs a cell, a message or a fold in the live namespace.
func (e *liveEngine) runCell(ctx context.Context, req *request) *response {
	run := e.newRun(req)
	if req.isFold && len(req.inputs) == 0 {
		run.Call = ""
	}
	if req.isFold && !req.resetsFold {
		program, err := e.analyseFold(req)
		if err != nil {
			return failureResponse(ctx, req, err)
		}
		run.Source = e.missingSource(req, program)
	}
	e.loadedFold = "" // the code can replace the fold program
	res, err := e.runAndWarn(ctx, run, req)
	if err != nil {
		resp := failureResponse(ctx, req, err)
		resp.retireChild = resp.retireChild || e.namespace.Spent()
		resp.condition = e.namespace.Condition()
		return resp
	}
	if req.isFold {
		e.loadedFold = req.source
	}
	e.forgetReplaced(delta(res.Delta))
	resp := successResponse(req, res)
	if req.mayPatch {
		resp.usePatches(e.namespace.Patches())
	}
	resp.condition = e.namespace.Condition()
	// Spent means that the engine is unusable. That can follow a success too: a run that discards
	// its changes goes on after a failed call.
	resp.retireChild = resp.retireChild || e.namespace.Spent()
	if n := resp.results.Size(); n > outcome.MaxLargeResults {
		return &response{retireChild: true, failure: outcome.TooManyResults(n, outcome.MaxLargeResults)}
	}
	return resp
}

// newRun translates a request for package live.
func (e *liveEngine) newRun(req *request) namespace.Run {
	run := namespace.Run{
		Task: namespace.TaskInfo{
			ID: req.task, Namespace: req.namespace, Attempt: int(req.attempt), Job: req.job,
			Args: req.args, Files: req.files, Results: req.taskResults(),
			SubtaskBase: req.subtaskBase, RunAt: req.runAt,
			CPUs: req.allotment.cpus, Memory: req.allotment.memory, Resources: req.units,
			Round: req.place.Round, Position: req.place.Position, Group: req.place.Group,
		},
		Source: req.source, Call: req.call, Engine: e.engineFor(req),
		Imports: req.imports, Omitted: e.omitted,
		Encoded: req.encoded, InputType: req.inputType, Strict: req.strict, Fit: req.fitInputs, NeedsKeys: req.needsKeys,
		Lean: true, Message: req.isMessage, YieldAfter: req.yieldAfter, Stage: req.stage,
		Discard: req.namespace == "", // a private namespace keeps no changes
		Fold:    req.forFold,         // a later task folds the results
		Last:    req.isFold,          // a fold needs only its last result
	}
	run.Inputs = slices.Grow(run.Inputs, len(req.inputs))
	for _, input := range req.inputs {
		run.Inputs = append(run.Inputs, input)
	}
	return run
}

// engineFor returns the engine that a request asks for, or "" if the namespace decides.
func (e *liveEngine) engineFor(req *request) string {
	items := len(e.namespace.Items())
	if req.isFold && items > 0 {
		return "" // the namespace already has one
	}
	return taskopts.ChooseEngine(req.engine, req.defaultEngine, items)
}

// runAndWarn runs a cell, and warns if it leaves a variable that stops the deployed methods of its
// namespace.
func (e *liveEngine) runAndWarn(ctx context.Context, run namespace.Run, req *request) (namespace.RunResult, error) {
	if req.mayKeep { // the changes stay in the engine, as a working copy
		return e.namespace.RunKeeping(ctx, run)
	}
	if len(req.receivers) == 0 {
		return e.namespace.Run(ctx, run)
	}
	warnings := namespace.WatchFields(e.namespace.Items(), req.receivers)
	res, err := e.namespace.Run(ctx, run)
	if err == nil {
		for _, text := range warnings(e.namespace.Items()) {
			fmt.Fprintln(e.stderr, "warning:", text)
		}
	}
	return res, err
}

// taskResults returns the results of the tasks on which this one depends.
func (req *request) taskResults() map[string]namespace.TaskResult {
	out := make(map[string]namespace.TaskResult, len(req.results)+len(req.missingResults))
	for id, b := range req.results {
		out[id] = namespace.TaskResult{JSON: b, Type: req.resultTypes[id]}
	}
	for id, why := range req.missingResults {
		out[id] = namespace.TaskResult{Missing: string(why)}
	}
	return out
}

// successResponse returns the response for a run without an error. It can still be a failure: of
// single inputs, or of a submitted task that cannot be encoded.
func successResponse(req *request, res namespace.RunResult) *response {
	resp := &response{
		value: res.JSON, valueType: res.Type, valueMissing: res.Missing, valueShown: res.Shown,
		results: outcome.Results{Type: res.ResultType},
		delta:   delta(res.Delta), imported: res.Imported, votesToStop: res.VotesToStop,
	}
	if res.Display != "" {
		resp.valueShown = []byte(res.Display)
	}
	resp.results.JSON = slices.Grow(res.LeanResults, len(res.Results))
	for _, inputResult := range res.Results {
		if inputResult.Error == "" {
			resp.results.Add(inputResult.JSON, inputResult.Encoded, inputResult.Missing)
			resp.results.AddExact(inputResult.Exact)
		} else {
			resp.results.AddError(inputResult.Error)
		}
	}
	if res.Exact != nil && len(resp.results.JSON) == 0 { // the value of a cell without inputs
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
	if (req.isFold || req.isMessage) && len(resp.results.JSON) > 0 {
		resp.useLastResultAsValue()
	}
	for i := range res.Submissions {
		encoded, err := encodeSubmission(req, res.Submissions, i)
		if err != nil {
			message := fmt.Sprintf("submission %d, task %s: %v", i+1, res.Submissions[i].ID, err)
			failure := &outcome.Failure{Kind: outcome.Invalid, Message: message, Permanent: true}
			return &response{failure: failure, retireChild: !res.Delta.Empty()} // the child has already applied the delta
		}
		resp.submitted = append(resp.submitted, encoded)
	}
	return resp
}

// useLastResultAsValue makes the result of the last call the value, as a fold or a message has it.
func (resp *response) useLastResultAsValue() {
	results := &resp.results
	last := len(results.JSON) - 1
	resp.value = results.JSON[last]
	if n := len(results.Missing); n > 0 && results.Missing[n-1].Index == last {
		resp.value = nil
		resp.valueMissing = results.Missing[n-1].Message
	}
	results.JSON, results.Missing = nil, nil
	results.Exact = results.Exact[min(last, len(results.Exact)):] // Exact can end before the last result
}

// encodeSubmission returns submission i of a run as an encoded api.Submit.
func encodeSubmission(req *request, submissions []namespace.Submission, i int) ([]byte, error) {
	// Request returns a message even with an error, so the check of err can wait.
	submit, err := subtask.Request(&submissions[i])
	if req.defaultEngine != "" && taskopts.RunsCell(submit) {
		submit.Work.DefaultEngine = req.defaultEngine
	}
	if req.omitsJSON && lacksJSON(submit.Work) {
		submit.Needs = kinds.WithLevel(submit.Needs, kinds.ArgumentsLevel)
	}
	if i > 0 && slices.EqualFunc(submissions[i].Encoded, submissions[i-1].Encoded, bytes.Equal) {
		submit.Work.Encoded = nil // the worker takes them from the previous message
	}
	if err != nil {
		return nil, err
	}
	encoded, err := proto.Marshal(submit)
	if err != nil {
		return nil, cmp.Or(text.Check(submit), err) // Check is slow, but names the field
	}
	return encoded, nil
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

// inputMessage returns the error message for input i of a request, with its position in the job.
func inputMessage(req *request, i int, why string) string {
	if req.isMessage {
		return why
	}
	return fmt.Sprintf("input %d: %s", req.firstInput+uint64(i), why)
}

// rerunResponse returns the response for an error after which the task runs again without a
// failure, and nil for other errors.
func rerunResponse(req *request, err error) *response {
	if errors.Is(err, namespace.ErrWait) {
		return &response{failure: &outcome.Failure{Kind: outcome.Wait}}
	}
	failure := &outcome.Failure{Kind: outcome.Incomplete, Message: err.Error()}
	if errors.Is(err, live.ErrWorkingCopy) {
		return &response{failure: failure, mustEncode: true}
	}
	if e, ok := errors.AsType[*namespace.MissingValuesError](err); ok {
		return &response{failure: failure, neededValues: e.Items}
	}
	e, ok := errors.AsType[*cell.MissingImportsError](err)
	if !ok {
		return nil
	}
	if slices.Contains(e.Namespaces, req.namespace) {
		failure = &outcome.Failure{Kind: outcome.Compile, Permanent: true, Message: fmt.Sprintf("the code runs in namespace %q, so it cannot import it", req.namespace)}
	}
	return &response{failure: failure, neededImports: e.Namespaces}
}

// failureResponse converts an error of package live into a response. If the engine stopped
// in the middle of something, the child is not used again.
func failureResponse(ctx context.Context, req *request, err error) *response {
	if resp := rerunResponse(req, err); resp != nil && ctx.Err() == nil {
		return resp
	}
	failure := &outcome.Failure{Kind: outcome.Internal, Message: err.Error()}
	resp := &response{failure: failure}
	var (
		compile        *namespace.CompileError
		notAllowed     *namespace.NotAllowedError
		limit          *namespace.LimitError
		call           *namespace.CallError
		panicked       *namespace.PanicError
		exited         *namespace.ExitError
		unserializable *namespace.UnserializableError
		goroutine      *namespace.GoroutineError
		engineConflict *namespace.EngineError
		submission     *namespace.SubmitError
	)
	if errors.As(err, &panicked) {
		failure.Stack = panicked.Stack
	}
	errors.As(err, &submission) // submission stays nil for other errors
	switch {
	case ctx.Err() != nil:
		failure.Kind, resp.retireChild = outcome.Cancelled, true
	case errors.As(err, &goroutine):
		failure.Kind, resp.retireChild = outcome.Goroutine, true
	case errors.As(err, &engineConflict):
		failure.Kind, failure.Permanent = outcome.Conflict, true
	case errors.As(err, &compile):
		failure.Kind, failure.Permanent = outcome.Compile, true
	case errors.As(err, &notAllowed):
		failure.Kind, failure.Permanent = outcome.NotAllowed, true
	case errors.As(err, &call):
		blamesInput := call.Input >= 0 // otherwise the function itself is to blame
		failure.Kind, failure.Permanent = outcome.Call, !blamesInput
		if blamesInput {
			failure.Message = inputMessage(req, call.Input, call.Err.Error())
		}
		if req.isFold && errors.Is(call.Err, namespace.ErrBadValue) { // the same result would never fit
			failure.Kind, failure.Permanent = outcome.Invalid, true
		}
	case errors.As(err, &limit):
		failure.Stack = limit.Stack
		failure.Kind, failure.Permanent = outcome.Limit, req.oversized()
	case panicked != nil:
		failure.Kind, failure.Message = outcome.Panic, panicked.Value
	case errors.As(err, &exited):
		failure.Kind = outcome.Exit
	case errors.As(err, &unserializable):
		failure.Kind = outcome.Unserializable
	case submission != nil:
		failure.Kind = outcome.Invalid
	default:
		resp.retireChild = true
	}
	// A refused submission fails for good, whichever of the errors above it wraps.
	if submission != nil && ctx.Err() == nil {
		failure.Message, failure.Permanent = submission.Error(), true
	}
	return resp
}

// oversized reports whether the source or the inputs of a request exceed their limits, as they will
// in each attempt.
func (req *request) oversized() bool {
	return len(req.source) > namespace.DefaultMaxSource || (len(req.inputs) > namespace.DefaultMaxInputs && !req.isFold)
}

// setVariable sets a variable to a JSON value. If that is impossible without an engine, it
// runs a temporary function with a parameter of the variable's type.
func (e *liveEngine) setVariable(ctx context.Context, req *request) *response {
	name := namespace.ItemName{Namespace: req.namespace, Key: variablePrefix + req.setVariable}
	if slices.Contains(e.omitted, name) { // the worker must send the old value first
		return failureResponse(ctx, req, &namespace.MissingValuesError{Items: []namespace.ItemName{name}})
	}
	changed, err := namespace.SetJSONStrict(e.namespace.Items(), req.setVariable, req.value, req.strict)
	switch {
	case err == nil:
		if err := e.update(delta(changed)); err != nil {
			return brokenChild(err)
		}
		return &response{delta: delta(changed)}
	case !errors.Is(err, namespace.ErrNeedsEngine):
		return &response{failure: &outcome.Failure{Kind: outcome.Conflict, Message: err.Error(), Permanent: true}}
	}
	vars, listErr := namespace.List(e.namespace.Items())
	if listErr != nil {
		return brokenChild(listErr)
	}
	i := slices.IndexFunc(vars, func(v namespace.VarInfo) bool { return v.Name == req.setVariable })
	if i < 0 { // a new variable whose type does not follow from the JSON value
		return &response{failure: &outcome.Failure{Kind: outcome.Conflict, Message: err.Error(), Permanent: true}}
	}
	return e.setWithEngine(ctx, req, vars[i].Type)
}

// setWithEngine declares a function that assigns its parameter to the variable, and calls that
// function with the JSON value as its input.
func (e *liveEngine) setWithEngine(ctx context.Context, req *request, typ string) *response {
	setter := "farmSet"
	for n := 0; e.isDeclared(setter); n++ {
		setter = fmt.Sprintf("farmSet%d", n)
	}
	e.loadedFold = ""
	res, err := e.namespace.Run(ctx, namespace.Run{
		Task:    namespace.TaskInfo{ID: req.task, Namespace: req.namespace, Attempt: int(req.attempt)},
		Source:  fmt.Sprintf("func %s(v %s) { %s = v }", setter, typ, req.setVariable),
		Call:    setter,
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
	delete(res.Delta.Put, declarationPrefix+setter)
	if err := e.update(delta{Delete: []string{declarationPrefix + setter}}); err != nil {
		return brokenChild(err)
	}
	return &response{delta: delta(res.Delta)}
}

func (e *liveEngine) isDeclared(name string) bool {
	items := e.namespace.Items()
	for _, prefix := range []string{declarationPrefix, variablePrefix, importPrefix} {
		if _, ok := items[prefix+name]; ok {
			return true
		}
	}
	return false
}
