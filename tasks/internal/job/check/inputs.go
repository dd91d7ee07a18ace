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
// does not look at files; the function Map checks those.
func WithInputs(ctx context.Context, farm record.Farm, described *describe.Map) ([]*api.Finding, error) {
	plan := &Plan{Map: described, farm: farm}
	if err := plan.checkOptions(); err != nil {
		return nil, err
	}
	if err := plan.checkRightToQueue(ctx); err != nil {
		return nil, err
	}
	if err := plan.loadEarlierJobs(ctx); err != nil {
		return nil, err
	}
	warnings, err := plan.checkCode(ctx)
	if err != nil {
		return nil, err
	}
	if err := plan.findSignature(ctx); err != nil {
		return nil, err
	}
	if len(plan.Command) > 0 {
		template, err := shell.Template(plan.Command, plan.Shell, plan.Bash)
		if err != nil {
			return nil, conn.Invalid(err)
		}
		plan.setTemplate(ctx, template)
	}
	if err := plan.checkStage(ctx); err != nil {
		return nil, err
	}
	inputs, stop := plan.ReadInputs(ctx)
	defer stop()
	for position := uint64(0); ; position++ {
		input, err := inputs.Next(ctx, nil)
		if err != nil {
			return nil, err
		}
		if input == nil { // the inputs have ended
			return append(warnings, plan.Findings.Warnings()...), nil
		}
		if err := plan.checkInput(position, input); err != nil {
			return nil, err
		}
		plan.ForgetInputs(position, 1)
	}
}

// checkInput returns the error that the submission of an input would have.
func (p *Plan) checkInput(position uint64, input json.RawMessage) error {
	if p.Kind.Has(kinds.Batch) && len(input) <= MaxTaskBytes { // only the size of such an input can be wrong
		return nil
	}
	const waitForResult = false
	_, err := p.Submission(position, []json.RawMessage{input}, waitForResult)
	return err
}
