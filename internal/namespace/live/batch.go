package live

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"time"

	"farm/internal/base/text/directjson"
	"farm/internal/command/argv"
	ns "farm/internal/namespace"
	"farm/internal/work/mapjob"
)

// batch is the calls of one function with the inputs of a run. tx.callEach drives it. Parameters
// and results are variables of the unit, which are set before a call and read after it.
//
// Entering the engine costs much more than a short call. So after each call the vm asks
// batch.advance for the next one, and stays inside as long as the calls succeed and package
// directjson, the fast converter for simple types, can handle their values. Otherwise the engine
// returns, and batch.call finishes that call in the general way.
type batch struct {
	*tx
	unit            *unit
	callCount       int
	finished        int                   // number of finished calls, and the index of the current input
	results         [][]byte              // their JSON; a fold has only the last one
	others          map[int]ns.CallResult // by index in results: the outcomes that have more than JSON
	resultBytes     int
	submittedBefore int // number of tasks that were submitted before the current call
	// yield decides whether the run ends early, and leaves its remaining inputs to other tasks.
	yield    yieldTimer
	products *productInputs // nil unless the inputs are results of earlier jobs in a pipeline
	fold     *foldInputs    // nil unless the function is a fold

	// These fields belong to the instance of the engine.
	outs          []*engineVar
	valueCount    int                   // number of outs without a final error
	directArgs    *directjson.Arguments // sets the parameters without package valuejson; can be nil
	directResults *directjson.Results   // writes the result without package valuejson; can be nil
}

// minDirectLimit is far above the size of any result that package directjson writes. That package
// does not know the run's limits, so it writes results only if the limits are at least this high.
const minDirectLimit = 16 * directjson.MaxBytes

// errorWithoutText replaces the empty text of an error, because a result without that text is a
// success.
const errorWithoutText = "the function returned an error without a text"

// nullJSON is the result of calls without a value. Nothing may change it.
var nullJSON = json.RawMessage("null")

// callEach calls the function once for each input, until the run yields, and puts the results into
// out. began is the start of the run.
func (t *tx) callEach(ctx context.Context, u *unit, began time.Time, out *ns.RunResult) error {
	callCount := len(t.run.Inputs)
	needsNoInput := callCount == 0 && len(u.In) == 0
	if needsNoInput || t.run.Message { // the inputs of a message are the arguments of one call
		callCount = 1
	}
	if callCount > 1 {
		stopWatching := t.inst.eng.Watch(ctx)
		defer stopWatching()
	}
	if t.run.Fit {
		t.fitInputs(u)
	}
	b := &batch{tx: t, unit: u, callCount: callCount, valueCount: len(valueResults(u))}
	if t.run.Stage != nil {
		b.products = newProductInputs(&t.run, u)
	}
	if t.run.Last {
		b.fold = newFoldInputs(&t.run, u)
	} else {
		b.results = make([][]byte, 0, callCount)
	}
	b.findVars()
	if t.run.YieldAfter > 0 {
		usesVariables := len(u.Vars) > 0
		b.yield.begin(t.run.YieldAfter, time.Since(began), usesVariables)
		defer b.yield.stop()
	}
	for b.shouldCall(b.finished) {
		res, err := b.call(ctx)
		if err == nil {
			b.record(res)
			continue
		}
		if !b.canContinueAfter(ctx, err) {
			return &ns.CallError{Func: t.run.Call, Input: b.finished, Err: err}
		}
		b.record(ns.CallResult{Error: cmp.Or(err.Error(), errorWithoutText)})
		t.submissions.truncate(b.submittedBefore)
		if t.unitFailed { // the call has ended halfway, so the variables need a fresh start
			if err := t.rerunCell(ctx); err != nil {
				return err
			}
			b.findVars()
		}
	}
	if t.run.Lean && len(b.others) == 0 {
		out.LeanResults = b.results
		return nil
	}
	out.Results = make([]ns.CallResult, len(b.results))
	for i, j := range b.results {
		out.Results[i] = b.others[i]
		out.Results[i].JSON = j
	}
	return nil
}

// record takes the outcome of the current call.
func (b *batch) record(res ns.CallResult) {
	b.recordJSON(res.JSON)
	if len(res.Encoded)+len(res.Exact)+len(res.Missing)+len(res.Error) == 0 {
		return
	}
	if b.others == nil {
		b.others = map[int]ns.CallResult{}
	}
	b.others[len(b.results)-1] = res
	b.resultBytes += len(res.Encoded) + len(res.Exact)
}

// recordJSON is record for a result that has nothing but its JSON.
func (b *batch) recordJSON(j []byte) {
	if b.fold != nil {
		b.results, b.others = b.results[:0], nil
	}
	b.results = append(b.results, j)
	b.resultBytes += len(j)
	b.finished++
}

// canContinueAfter reports whether a call fails alone, and not with the whole run. That needs a run
// which discards its changes, because the call may have left half of a change.
func (b *batch) canContinueAfter(ctx context.Context, err error) bool {
	if !b.run.Discard || ctx.Err() != nil || errors.Is(err, ns.ErrWait) {
		return false
	}
	// A broken instance cannot be replaced while it has imported namespaces.
	return !b.broken || len(b.live.importedNamespaces.used) == 0
}

// shouldCall reports whether the run goes on with the input that has this index.
func (b *batch) shouldCall(input int) bool {
	isFull := b.resultBytes >= mapjob.YieldBytes && b.run.YieldAfter > 0
	return input < b.callCount && (input == 0 || (!isFull && !b.yield.isDue(input)))
}

// findVars looks up the parameters and results in the current instance, and prepares their direct
// conversion where that is possible.
func (b *batch) findVars() {
	b.outs = b.outs[:0]
	for _, v := range b.unit.Out {
		b.outs = append(b.outs, b.inst.vars[v.Name])
	}
	// Package directjson does not serve yaegi, which hides the methods of a cell's types from it.
	// Nor does it serve the arguments of a message, or the output of a command, which is read as
	// output and not as JSON.
	if !b.inst.eng.CompiledSeesMethods() || b.run.Message || b.run.InputType == argv.OutputType {
		return
	}
	var params []reflect.Value
	for _, v := range b.unit.In {
		params = append(params, b.inst.vars[v.Name].value)
	}
	// A single parameter that is an interface must get the Go type of the input, which JSON lacks.
	keepsType := b.run.InputType != "" && len(params) == 1 && params[0].Kind() == reflect.Interface
	if !keepsType {
		// A result that lacks a key is left to package records, which knows whether it may.
		b.directArgs = directjson.NewArguments(params, b.fold != nil || b.products != nil)
	}
	if b.valueCount == 1 && min(b.live.lim.Value, b.live.lim.Result) >= minDirectLimit {
		// The values that go into or come out of a fold must be exact.
		b.directResults = directjson.NewResults(b.outs[0].value.Type(), b.run.Fold || b.run.Last)
	}
}

// call calls the function with the current input, and perhaps with following ones. It returns the
// outcome of the last call.
func (b *batch) call(ctx context.Context) (ns.CallResult, error) {
	b.beginCall()
	if engine, ok := b.inst.eng.(*vmEngine); ok && b.directArgs != nil && b.callCount > 1 {
		engine.prepareNextCall = func() bool { return b.advance(ctx, engine) }
		defer func() { engine.prepareNextCall = nil }()
	}
	input := b.finished
	err := b.runUnit(ctx, b.unit, input, func() error {
		switch {
		case b.setArgsDirectly(input):
			return nil
		case b.products != nil:
			return b.setProducts(ctx, input)
		case b.fold != nil:
			return b.setFoldArgs(ctx, input)
		}
		return b.setArgs(ctx, b.unit, input)
	})
	if err != nil {
		return ns.CallResult{}, exitError(err)
	}
	if b.returnedError() {
		return ns.CallResult{}, &ns.ReturnedError{Message: cmp.Or(b.inst.eng.ErrorText(ctx, b.outs[b.valueCount].value), errorWithoutText)}
	}
	if j := b.directResult(); j != nil {
		return ns.CallResult{JSON: j}, nil
	}
	return b.encodeCallResults(ctx, b.unit.Out[:b.valueCount])
}

// advance records the result of the call that has just returned, and prepares the next call as
// runUnit does. It reports whether the vm should make that call. If not, it has changed at most the
// parameters.
func (b *batch) advance(ctx context.Context, engine *vmEngine) bool {
	next := b.finished + 1
	subs := b.submissions
	// subs.waits is set if the call has used farm.Wait with a false condition.
	if !b.shouldCall(next) || b.returnedError() || subs.firstError() != nil || subs.waits.Load() {
		return false
	}
	resultJSON := b.directResult()
	if resultJSON == nil || !b.setArgsDirectly(next) {
		return false
	}
	b.recordJSON(resultJSON)
	b.env = b.unit.Env
	b.beginCall()
	for _, v := range b.outs {
		v.value.SetZero()
	}
	subs.setScope(checkpointScope{tx: b.tx, ctx: ctx, input: next, submitted: b.submittedBefore})
	engine.beginRun(&b.run.Task, subs)
	return true
}

// beginCall announces each call but the first, and notes how many tasks were submitted before it.
func (b *batch) beginCall() {
	if next := b.live.opt.NextInput; b.finished > 0 && next != nil {
		next()
	}
	b.submittedBefore = b.submissions.count()
}

// setArgsDirectly sets the parameters from an input with package directjson, and reports whether
// that was possible.
func (b *batch) setArgsDirectly(index int) bool {
	if b.products != nil {
		if result := b.products.converter.Plain(b.run.Inputs[index]); result != nil && b.directArgs.Set(result) {
			return true
		}
		input, err := b.products.at(index)
		return err == nil && input.Exact == nil && b.directArgs.Set(input.JSON)
	}
	return b.directArgs != nil && b.encodedInput(index) == nil && b.directArgs.Set(b.run.Inputs[index])
}

// returnedError reports whether the function has a final error, and the call has set it.
func (b *batch) returnedError() bool {
	return b.valueCount < len(b.outs) && !b.outs[b.valueCount].value.IsZero()
}

// directResult returns the JSON for the current call, or nil if that needs package valuejson.
func (b *batch) directResult() json.RawMessage {
	isIgnored := b.run.Last && b.finished < b.callCount-1 // only the last result counts
	if b.valueCount == 0 || isIgnored {
		return nullJSON
	}
	return b.directResults.JSON(b.outs[0].value)
}
