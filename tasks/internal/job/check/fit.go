package check

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"iter"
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

// prepareFit finds the types of the function. Handlers and commands have none.
func (m *Plan) prepareFit(ctx context.Context) error {
	switch {
	case m.Spec.Call == "": // no function gets the inputs
	case taskopts.IsChecked(ctx): // the caller has checked the code, and has put the types into ctx
		m.signature = records.SignatureIn(ctx)
	case m.Program != nil:
		m.signature = m.Program.Signature(ctx, m.Spec.Call)
	case m.Kind.Has(kinds.Code) && m.Spec.Source != "":
		answer, err := m.askAboutCode(ctx)
		if err != nil {
			return err
		}
		m.signature.Inputs, _ = records.DecodeType(answer.GetInputType()) // without a type, ReadInputs warns
		m.signature.Results, _ = records.DecodeType(answer.GetResultType())
	}
	return nil
}

// ReadInputs begins to read and to fit the inputs. The feed has the original ones.
func (m *Plan) ReadInputs(ctx context.Context) (_ *describe.Feed, stop func()) {
	switch {
	case m.Spec.Call == "", m.Spec.GetsProducts(), taskopts.IsChecked(ctx):
		// No function gets the inputs, it gets the results of earlier jobs, or the caller has
		// fitted the inputs.
		return describe.NewFeed(ctx, m.Inputs)
	case m.signature.Inputs == nil:
		return describe.NewFeed(ctx, m.yieldUnchecked)
	case m.signature.Inputs.Kind == records.Any:
		return describe.NewFeed(ctx, m.Inputs)
	}
	return describe.NewFeed(ctx, m.yieldChecked)
}

// yieldUnchecked yields the inputs. It warns at the first object, because keys can miss their
// fields without an error.
func (m *Plan) yieldUnchecked(yield func(json.RawMessage, error) bool) {
	warned := false
	for input, err := range m.Inputs {
		if !warned && bytes.ContainsRune(input, '{') {
			warned = true
			m.warn(warning.Unchecked, "farm has neither converted nor checked the inputs, because it does not know the parameters of %s; "+
				"a key must have the name or the json tag of its field", m.Spec.Call)
		}
		if !yield(input, err) {
			return
		}
	}
}

// yieldChecked yields the inputs. It keeps their fitted forms, and adds the notes about them to the
// findings.
func (m *Plan) yieldChecked(yield func(json.RawMessage, error) bool) {
	next, stop := pullValid(m.Inputs)
	defer stop()
	inputs := records.NewInputs(next, m.signature.Inputs, m.Spec.Strict)
	told := 0
	for position := uint64(0); ; position++ {
		fitted, original, err := inputs.Next()
		for _, note := range inputs.Notes()[told:] {
			code := warning.InputJSON
			if note == inputs.Failure() {
				code = warning.UnfitInput
			}
			m.warn(code, "%s", note)
			told++
		}
		if err == nil && !bytes.Equal(fitted, original) {
			m.fitted.put(position, fitted)
			m.anyFitted.Store(true)
		}
		if errors.Is(err, errEndOfInputs) || !yield(original, err) || err != nil {
			return
		}
	}
}

func (m *Plan) warn(code, format string, args ...any) {
	m.Findings.Warn(warning.Finding(code, m.Spec.Call, format, args...))
}

// fittedBatch returns consecutive inputs in the form in which the function gets them.
func (m *Plan) fittedBatch(first uint64, inputs []json.RawMessage) []json.RawMessage {
	if !m.anyFitted.Load() || m.staysUnfitted.Load() {
		return inputs
	}
	inputs = slices.Clone(inputs)
	m.fitted.replace(first, inputs)
	return inputs
}

// ForgetInputs frees the fitted forms of consecutive inputs. The inputs of a map with input files
// (Listed) keep them, because they are read only once.
func (m *Plan) ForgetInputs(first uint64, count int) {
	if !m.anyFitted.Load() || m.Listed != nil {
		return
	}
	m.fitted.forget(first, count)
}

// MatchTask reports whether an existing task has these inputs. If an older client has submitted
// them without their conversion, the map stops converting too, so that one job reads all its inputs
// alike.
func (m *Plan) MatchTask(t *api.Task, first uint64, inputs []json.RawMessage) bool {
	stored := t.GetFitted()
	if len(stored) == 0 {
		stored = t.GetInputs()
	}
	if slices.EqualFunc(m.fittedBatch(first, inputs), stored, record.SameInput) {
		return true
	}
	same := slices.EqualFunc(inputs, t.GetInputs(), record.SameInput)
	if same && len(t.GetFitted()) == 0 {
		m.staysUnfitted.Store(true)
		m.warn(warning.InputJSON, "job %s continues with unconverted inputs, as it has begun, so some keys may not reach %s; "+
			"a job with another ID converts them, but runs the work a second time", m.ID, m.Spec.Call)
	}
	return same
}

// FitCall fits the inputs of a single task to the function of its program, which can be nil.
// Workers do that for cells.
func FitCall(ctx context.Context, p *payload.Program, w *api.Work) {
	var inputs []json.RawMessage
	for _, input := range w.Inputs {
		inputs = append(inputs, input)
	}
	if p == nil || w.IsMessage || !slices.ContainsFunc(inputs, records.MayNeedFit) {
		return
	}
	t := p.Signature(ctx, w.Call).Inputs
	if t == nil {
		return
	}
	fitted, _ := records.FitAll(inputs, t)
	setFitted(w, fitted)
}

// setFitted gives a task its fitted inputs. It reports false if the task has no space for the
// original inputs too.
func setFitted(w *api.Work, fitted []json.RawMessage) (keepsOriginals bool) {
	if slices.EqualFunc(w.Inputs, fitted, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
		return true
	}
	w.Originals, w.Inputs = w.Inputs, make([][]byte, len(fitted))
	for i, input := range fitted {
		w.Inputs[i] = input
	}
	if proto.Size(w) > MaxTaskBytes {
		w.Originals = nil
	}
	return w.Originals != nil
}

// errEndOfInputs follows the last input. It is not io.EOF, because the user's iterator can fail
// with that.
var errEndOfInputs = errors.New("the inputs have ended")

// pullValid is like iter.Pull2, but next returns an error for an input that is not JSON.
func pullValid(inputs iter.Seq2[json.RawMessage, error]) (next func() (json.RawMessage, error), stop func()) {
	pull, stop := iter.Pull2(inputs)
	position := -1
	return func() (json.RawMessage, error) {
		input, err, ok := pull()
		position++
		switch {
		case !ok:
			return nil, errEndOfInputs
		case err != nil:
			return nil, err
		}
		return input, describe.CheckJSON(position, input)
	}, stop
}
