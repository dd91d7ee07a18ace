package check

import (
	"context"
	"encoding/json"

	"farm/internal/api"
	"farm/internal/command/shell"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// WithInputs checks the options, the code and all inputs of a map, and returns the warnings. It
// leaves the files to Map.
func WithInputs(ctx context.Context, farm record.Farm, described *describe.Map) ([]*api.Finding, error) {
	m := &Plan{Map: described, farm: farm}
	if err := m.checkOptions(); err != nil {
		return nil, err
	}
	if err := m.checkRightToQueue(ctx); err != nil {
		return nil, err
	}
	if err := m.findEarlier(ctx); err != nil {
		return nil, err
	}
	warnings, err := m.checkCode(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.prepareFit(ctx); err != nil {
		return nil, err
	}
	if len(m.Command) > 0 {
		t, err := shell.Template(m.Command, m.Shell, m.Bash)
		if err != nil {
			return nil, conn.Invalid(err)
		}
		m.setTemplate(ctx, t)
	}
	if err := m.checkStage(ctx); err != nil {
		return nil, err
	}
	inputs, stop := m.ReadInputs(ctx)
	defer stop()
	for position := uint64(0); ; position++ {
		input, err := inputs.Next(ctx, nil)
		if err == nil && input == nil {
			return append(warnings, m.Findings.Warnings()...), nil
		}
		if err == nil {
			err = m.checkInput(position, input)
		}
		if err != nil {
			return nil, err
		}
		m.ForgetInputs(position, 1)
	}
}

// checkInput returns the error that the submission of an input would have.
func (m *Plan) checkInput(position uint64, input json.RawMessage) error {
	if m.Kind.Has(kinds.Batch) && len(input) <= MaxTaskBytes { // only the size of such an input can be wrong
		return nil
	}
	_, err := m.Submission(position, []json.RawMessage{input}, false)
	return err
}
