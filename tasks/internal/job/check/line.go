package check

import (
	"context"
	"encoding/json"
	"sync/atomic"

	"farm/internal/command/argv"
	"farm/internal/command/shell"
)

// lineMaker returns the arguments for the input at a position.
type lineMaker func(input json.RawMessage, position uint64) ([]string, error)

// setTemplate sets the template from which Submission makes command lines. A line that would not do
// what the user has meant is refused, unless the continued job already has it: any other line would
// conflict with the job.
func (p *Plan) setTemplate(ctx context.Context, template *argv.Template) {
	// A line without a placeholder usually gets the input as its last argument. Close turns that
	// off for a command that works on the output of an earlier job.
	if len(p.Spec.From) > 0 {
		template.Close()
	}
	check := shell.Line{Command: p.Command, Shell: p.Shell, Bash: p.Bash, Env: p.Env}.Checker(template)
	var skipsCheck atomic.Bool // the continued job has a line that the check refuses
	p.Template = template
	p.commandLine = func(input json.RawMessage, position uint64) ([]string, error) {
		args, err := template.Expand(input, int64(position)+1) // a template numbers the inputs from 1
		if err != nil || skipsCheck.Load() {
			return args, err
		}
		refusal := check(input)
		if refusal == nil {
			return args, nil
		}
		// A job of commands has one task for each input, so Total tells whether it has this line.
		if job, err := p.farm.Job(ctx, p.ID); err != nil || job.Total <= position {
			return nil, refusal
		}
		skipsCheck.Store(true)
		return args, nil
	}
}
