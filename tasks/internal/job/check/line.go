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
func (m *Plan) setTemplate(ctx context.Context, t *argv.Template) {
	// The command works on the earlier job's output, so no input is appended to the line.
	if len(m.Spec.From) > 0 {
		t.Close()
	}
	check := shell.Line{Command: m.Command, Shell: m.Shell, Bash: m.Bash, Env: m.Env}.Checker(t)
	var isStored atomic.Bool
	m.Template = t
	m.commandLine = func(input json.RawMessage, position uint64) ([]string, error) {
		args, err := t.Expand(input, int64(position)+1)
		if err != nil || isStored.Load() {
			return args, err
		}
		refusal := check(input)
		if refusal == nil {
			return args, nil
		}
		// A job of commands has one task for each input, so Total tells whether it has this line.
		if job, err := m.farm.Job(ctx, m.ID); err != nil || job.Total <= position {
			return nil, refusal
		}
		isStored.Store(true)
		return args, nil
	}
}
