package check

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// A map fits each input to the parameters of its function, as the command does when it reads a JSON
// file: the key unit_price fills the field UnitPrice, and "7" becomes the number 7. The client
// passes the original inputs around, and keeps the fitted forms aside until it builds the
// submission, which has both.

// findSignature finds the types of the function. Handlers and commands have none.
func (p *Plan) findSignature(ctx context.Context) error {
	switch {
	case p.Spec.Call == "": // no function gets the inputs
		return nil
	case taskopts.IsChecked(ctx): // the caller has checked the code, and has put the types into ctx
		p.signature = records.SignatureIn(ctx)
	case p.Program != nil:
		p.signature = p.Program.Signature(ctx, p.Spec.Call)
	case p.Kind.Has(kinds.Code) && p.Spec.Source != "":
		answer, err := p.askAboutCode(ctx)
		if err != nil {
			return err
		}
		p.signature.Inputs, _ = records.DecodeType(answer.GetInputType()) // without a type, ReadInputs warns
		p.signature.Results, _ = records.DecodeType(answer.GetResultType())
		p.signature.Columns = answer.GetColumns()
	}
	return nil
}

// ReadInputs begins to read and to fit the inputs. The feed has the original ones.
func (p *Plan) ReadInputs(ctx context.Context) (_ *describe.Feed, stop func()) {
	switch {
	case p.Spec.Call == "", p.Spec.GetsProducts(), taskopts.IsChecked(ctx):
		// No function gets the inputs, it gets the results of earlier jobs, or the caller has
		// fitted the inputs.
		return describe.NewFeed(ctx, p.Inputs)
	case p.signature.Inputs == nil:
		return describe.NewFeed(ctx, p.yieldUnchecked)
	case p.signature.Inputs.Kind == records.Any:
		return describe.NewFeed(ctx, p.Inputs)
	}
	return describe.NewFeed(ctx, p.yieldChecked)
}

// yieldUnchecked yields the inputs. It warns at the first object, because keys can miss their
// fields without an error.
func (p *Plan) yieldUnchecked(yield func(json.RawMessage, error) bool) {
	warned := false
	for input, err := range p.Inputs {
		if !warned && bytes.ContainsRune(input, '{') {
			warned = true
			p.warn(warning.Unchecked, "farm has neither converted nor checked the inputs, because it does not know the parameters of %s; "+
				"a key must have the name or the json tag of its field", p.Spec.Call)
		}
		if !yield(input, err) {
			return
		}
	}
}

// yieldChecked yields the inputs, and keeps their fitted forms. It warns of the first input that
// does not fit.
func (p *Plan) yieldChecked(yield func(json.RawMessage, error) bool) {
	values := records.NewValues(records.ValueOptions{Strict: p.Spec.Strict, MayLackKeys: true})
	position, hasWarned := 0, false
	for input, err := range p.Inputs {
		if err == nil {
			err = describe.CheckJSON(position, input)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		fitted, misfit := values.FitInput(input, p.signature.Inputs)
		if misfit != nil && !hasWarned {
			p.warn(warning.UnfitInput, "input %d %v", position, misfit)
			hasWarned = true
		}
		if !bytes.Equal(fitted, input) {
			p.fitted.put(uint64(position), fitted)
			p.anyFitted.Store(true)
		}
		position++
		if !yield(input, nil) {
			return
		}
	}
}

func (p *Plan) warn(code, format string, args ...any) {
	p.Findings.Warn(warning.Finding(code, p.Spec.Call, format, args...))
}

// fittedBatch returns consecutive inputs in the form in which the function gets them.
func (p *Plan) fittedBatch(first uint64, inputs []json.RawMessage) []json.RawMessage {
	if !p.anyFitted.Load() || p.staysUnfitted.Load() {
		return inputs
	}
	inputs = slices.Clone(inputs)
	p.fitted.replace(first, inputs)
	return inputs
}

// ForgetInputs frees the fitted forms of consecutive inputs. The inputs of a map with input files
// (Listed) keep them, because they are read only once.
func (p *Plan) ForgetInputs(first uint64, count int) {
	if !p.anyFitted.Load() || p.Listed != nil {
		return
	}
	p.fitted.forget(first, count)
}

// MatchTask reports whether an existing task has these inputs. If an older client has submitted
// them without their conversion, the map stops converting too, so that one job reads all its inputs
// alike.
func (p *Plan) MatchTask(task *api.Task, first uint64, inputs []json.RawMessage) bool {
	stored := task.GetFitted()
	if len(stored) == 0 {
		stored = task.GetInputs()
	}
	if slices.EqualFunc(p.fittedBatch(first, inputs), stored, record.SameInput) {
		return true
	}
	same := slices.EqualFunc(inputs, task.GetInputs(), record.SameInput)
	if same && len(task.GetFitted()) == 0 { // the task has only the unconverted inputs
		p.staysUnfitted.Store(true)
		p.warn(warning.InputJSON, "job %s continues with unconverted inputs, as it has begun, so some keys may not reach %s; "+
			"a job with another ID converts them, but runs the work a second time", p.ID, p.Spec.Call)
	}
	return same
}

// FitCall fits the inputs of a single task to the function of its program, which can be nil.
// For a cell, the worker fits the inputs.
func FitCall(ctx context.Context, program *payload.Program, work *api.Work) {
	if program == nil || work.IsMessage || !slices.ContainsFunc(work.Inputs, records.MayNeedFit) {
		return
	}
	inputType := program.Signature(ctx, work.Call).Inputs
	if inputType == nil {
		return
	}
	setFitted(work, records.FitAll(work.Inputs, inputType))
}

// setFitted gives a task its fitted inputs, and keeps the original inputs beside them. If both
// together exceed MaxTaskBytes, it drops the original inputs and reports false.
func setFitted[J ~[]byte](work *api.Work, fitted []J) (keepsOriginals bool) {
	isUnchanged := slices.EqualFunc(work.Inputs, fitted, func(a []byte, b J) bool { return bytes.Equal(a, b) })
	if isUnchanged {
		return true
	}
	work.Originals = work.Inputs
	work.Inputs = make([][]byte, len(fitted))
	for i, input := range fitted {
		work.Inputs[i] = input
	}
	if proto.Size(work) > MaxTaskBytes {
		work.Originals = nil
	}
	return work.Originals != nil
}
