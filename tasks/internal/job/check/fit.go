package check

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"iter"

	"farm/internal/tables/records"
	"farm/internal/work/finding"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// A map fits each input to the parameters of its function, as the command does when it reads a JSON file: the key
// unit_price fills the field UnitPrice, and "7" becomes the number 7.

// prepareFit finds the type of the inputs. Handlers and commands have none.
func (m *Plan) prepareFit(ctx context.Context) error {
	switch {
	case m.Spec.Call == "" || finding.IsChecked(ctx):
	case m.Program != nil:
		m.inputType = m.Program.InputType(ctx, m.Spec.Call)
	case m.Kind.Has(kinds.Code) && m.Spec.Source != "":
		answer, err := m.askAboutCode(ctx)
		if err != nil {
			return err
		}
		m.inputType, _ = records.DecodeType(answer.GetInputType()) // without a type, WithInputs warns
	}
	if m.inputType == nil {
		return nil
	}
	_, err := m.farm.Job(ctx, m.ID)
	m.exists = err == nil
	if errors.Is(err, conn.ErrNotFound) || errors.Is(err, conn.ErrDenied) {
		return nil
	}
	return err
}

// ReadInputs begins to read the inputs, in the form in which the job gets them.
func (m *Plan) ReadInputs(ctx context.Context) (_ *describe.Feed, stop func()) {
	if m.inputType == nil || m.inputType.Kind == records.Any {
		return describe.NewFeed(ctx, m.Inputs)
	}
	return describe.NewFeed(ctx, func(yield func(json.RawMessage, error) bool) {
		if err := m.yieldFitted(ctx, yield); err != nil {
			yield(nil, err)
		}
	})
}

// yieldFitted yields the fitted inputs, and adds the notes about them to the findings.
func (m *Plan) yieldFitted(ctx context.Context, yield func(json.RawMessage, error) bool) error {
	next, stop := pullValid(m.Inputs)
	defer stop()
	inputs := records.NewInputs(next, m.inputType, m.Spec.Strict)
	showsInputs := m.KeepInputs || m.InputFiles != nil
	told, undecided, asStored := 0, m.exists, false
	anyConverted := false
	for position := uint64(0); ; position++ {
		input, original, err := inputs.Next()
		for _, note := range inputs.Notes()[told:] {
			code := finding.InputJSON
			if note == inputs.Failure() {
				code = finding.UnfitInput
			}
			m.Findings.Warn(finding.Warning(code, m.Spec.Call, "%s", note))
			told++
		}
		if errors.Is(err, errEndOfInputs) {
			return nil
		}
		if err == nil && undecided && !record.SameInput(input, original) {
			undecided = false
			asStored, err = m.hasUnconverted(ctx, position, original)
		}
		if err != nil {
			return err
		}
		if asStored {
			input = original
		}
		converted := !bytes.Equal(input, original)
		if converted && !anyConverted {
			anyConverted = true
			m.Findings.Warn(finding.Warning(finding.InputJSON, m.Spec.Call, "farm converts input %d to the field names and types of %s, "+
				"and stored results show their inputs in that form; a json tag on the field keeps your key", position, m.Spec.Call))
		}
		if converted && showsInputs {
			m.originals.Store(position, original)
		}
		if !yield(input, nil) {
			return nil
		}
	}
}

// original returns an input as the user has given it.
func (m *Plan) original(position uint64, fitted json.RawMessage) json.RawMessage {
	stored, _ := m.originals.Load(position)
	if input, ok := stored.(json.RawMessage); ok {
		return input
	}
	return fitted
}

// TakeOriginals returns the inputs of a batch as the user has given them, and forgets them.
func (m *Plan) TakeOriginals(first uint64, batch []json.RawMessage) []json.RawMessage {
	if m.inputType == nil {
		return batch
	}
	inputs := make([]json.RawMessage, len(batch))
	for i, fitted := range batch {
		position := first + uint64(i)
		inputs[i] = m.original(position, fitted)
		m.originals.Delete(position)
	}
	return inputs
}

// hasUnconverted reports whether the existing job has an input without its conversion, as an older client submits it. The
// first input that needs a conversion decides for all, so that one job reads its inputs in one way.
func (m *Plan) hasUnconverted(ctx context.Context, position uint64, original json.RawMessage) (bool, error) {
	stored, err := m.farm.StoredInput(ctx, m.ID, position)
	if err != nil || !record.SameInput(original, stored) {
		return false, err
	}
	m.Findings.Warn(finding.Warning(finding.InputJSON, m.Spec.Call, "job %s continues with unconverted inputs, as it has begun, "+
		"so a part of input %d may not reach %s; a job with another ID converts them", m.ID, position, m.Spec.Call))
	return true, nil
}

// errEndOfInputs follows the last input. It is not io.EOF, because the user's iterator can fail with that.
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
