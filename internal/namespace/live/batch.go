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
)

// batch is the calls of one function with the inputs of a run.
// Entering the engine costs much more than a short call. So the vm makes one call after another
// without returning, as long as the calls succeed and package directjson can convert their values:
// see advance. After any other call the engine returns, and the caller treats that call like a
// single one.
type batch struct {
	*tx
	unit    *unit
	calls   int
	results []ns.CallResult // of the finished calls; the length is the index of the current input
	mark    int             // number of tasks that were submitted before the current call
	// yield decides whether the run ends early, and leaves its remaining inputs to other tasks.
	yield   yieldTimer
	product *productInputs // nil unless the inputs are results of earlier jobs in a pipeline

	// These fields belong to the instance of the engine.
	outs   []*engineVar
	values int                   // number of outs without a final error
	args   *directjson.Arguments // sets the parameters without package valuejson; can be nil
	writer *directjson.Results   // writes the result without package valuejson; can be nil
}

// minDirectLimit is far above the size of any result that package directjson writes. That package
// does not know the run's limits, so it writes results only if the limits are at least this high.
const minDirectLimit = 16 * directjson.MaxBytes

// errorWithoutText replaces the empty text of an error, because a result without that text is a
// success.
const errorWithoutText = "the function returned an error without a text"

// nullJSON is the result of calls without a value. Nothing may change it.
var nullJSON = json.RawMessage("null")

// callEach calls the function once for each input, until the run yields. began is the start of the
// run.
func (t *tx) callEach(ctx context.Context, u *unit, began time.Time) ([]ns.CallResult, error) {
	n := len(t.run.Inputs)
	if n == 0 && len(u.In) == 0 || t.run.Message {
		n = 1
	}
	if n > 1 {
		defer t.inst.eng.Watch(ctx)()
	}
	switch {
	// A fold keeps only its last result. Fit adapts the keys of the inputs to the parameters.
	case t.run.Fit && t.run.Last:
		if err := t.matchResults(u); err != nil {
			return nil, err
		}
	case t.run.Fit:
		t.fitInputs(u)
	}
	b := &batch{tx: t, unit: u, calls: n, results: make([]ns.CallResult, 0, n), values: len(valueResults(u))}
	if t.run.Stage != nil {
		b.product = newProductInputs(&t.run, u)
	}
	b.findVars()
	if t.run.YieldAfter > 0 {
		b.yield.begin(t.run.YieldAfter, time.Since(began), len(u.Vars) > 0)
		defer b.yield.stop()
	}
	for b.starts(len(b.results)) {
		r, err := b.call(ctx)
		switch {
		case err == nil:
			b.results = append(b.results, r)
			continue
		// The whole run fails. A call can fail alone only if the run discards its changes, and can
		// go on: a broken instance cannot be replaced while it has imported namespaces.
		case !t.run.Discard || ctx.Err() != nil || errors.Is(err, ns.ErrWait) || (t.broken && len(t.live.importedNamespaces.used) > 0):
			return nil, &ns.CallError{Func: t.run.Call, Input: len(b.results), Err: err}
		}
		b.results = append(b.results, ns.CallResult{Error: cmp.Or(err.Error(), errorWithoutText)})
		t.submissions.truncate(b.mark)
		if t.failed { // the call has ended halfway, so the variables need a fresh start
			if err := t.rerunCell(ctx); err != nil {
				return nil, err
			}
			b.findVars()
		}
	}
	return b.results, nil
}

// starts reports whether the run goes on with the input that has this index.
func (b *batch) starts(input int) bool {
	return input < b.calls && (input == 0 || !b.yield.isDue(input))
}

// findVars looks up the parameters and results in the current instance.
func (b *batch) findVars() {
	b.outs = b.outs[:0]
	for _, v := range b.unit.Out {
		b.outs = append(b.outs, b.inst.vars[v.Name])
	}
	if !b.inst.eng.CompiledSeesMethods() || b.run.Message || b.run.InputType == argv.OutputType {
		return
	}
	var params []reflect.Value
	for _, v := range b.unit.In {
		params = append(params, b.inst.vars[v.Name].v)
	}
	// A single parameter that is an interface must get the Go type of the input, which JSON lacks.
	keepsType := b.run.InputType != "" && len(params) == 1 && params[0].Kind() == reflect.Interface
	if !keepsType {
		b.args = directjson.NewArguments(params)
	}
	if b.values == 1 && min(b.live.lim.Value, b.live.lim.Result) >= minDirectLimit {
		b.writer = directjson.NewResults(b.outs[0].v.Type(), b.run.Fold || b.run.Last)
	}
}

// call calls the function with the current input, and perhaps with following ones. It returns the
// outcome of the last call.
func (b *batch) call(ctx context.Context) (ns.CallResult, error) {
	b.beginCall()
	if m, ok := b.inst.eng.(*vmEngine); ok && b.args != nil && b.calls > 1 {
		m.again = func() bool { return b.advance(ctx, m) }
		defer func() { m.again = nil }()
	}
	i := len(b.results)
	err := b.runUnit(ctx, b.unit, i, func() error {
		switch {
		case b.setArgsDirectly(i):
			return nil
		case b.product != nil:
			return b.setProducts(ctx, i)
		}
		return b.setArgs(ctx, b.unit, i)
	})
	if err != nil {
		return ns.CallResult{}, exitError(err)
	}
	if b.returnedError() {
		return ns.CallResult{}, &ns.ReturnedError{Message: cmp.Or(b.inst.eng.ErrorText(ctx, b.outs[b.values].v), errorWithoutText)}
	}
	if j := b.directResult(); j != nil {
		return ns.CallResult{JSON: j}, nil
	}
	return b.callResults(ctx, b.unit.Out[:b.values])
}

// advance takes the result of the call that has just returned, and prepares the next call as
// runUnit does. If it reports false, it has changed only the parameters.
func (b *batch) advance(ctx context.Context, m *vmEngine) bool {
	next, s := len(b.results)+1, b.submissions
	if !b.starts(next) || b.returnedError() || s.firstError() != nil || s.waits.Load() {
		return false
	}
	j := b.directResult()
	if j == nil || !b.setArgsDirectly(next) {
		return false
	}
	b.results = append(b.results, ns.CallResult{JSON: j})
	b.env = b.unit.Env
	b.beginCall()
	for _, v := range b.outs {
		v.v.SetZero()
	}
	s.setScope(checkpointScope{tx: b.tx, ctx: ctx, input: next, submitted: b.mark})
	m.beginRun(&b.run.Task, s)
	return true
}

func (b *batch) beginCall() {
	if next := b.live.opt.NextInput; len(b.results) > 0 && next != nil {
		next()
	}
	b.mark = b.submissions.mark()
}

func (b *batch) setArgsDirectly(i int) bool {
	if b.product != nil {
		input, err := b.product.at(i)
		return err == nil && input.Exact == nil && b.args.Set(input.JSON)
	}
	return b.args != nil && b.encodedInput(i) == nil && b.args.Set(b.run.Inputs[i])
}

// returnedError reports whether the function has a final error, and the call has set it.
func (b *batch) returnedError() bool { return b.values < len(b.outs) && !b.outs[b.values].v.IsZero() }

// directResult returns the JSON for the current call, or nil if that needs package valuejson.
func (b *batch) directResult() json.RawMessage {
	// With Run.Last, only the last call needs its result.
	if b.values == 0 || b.run.Last && len(b.results) < b.calls-1 {
		return nullJSON
	}
	return b.writer.JSON(b.outs[0].v)
}
