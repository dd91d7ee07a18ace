package tasks

import (
	"context"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks/internal/job/check"
)

// Finding is a mistake or a doubt in the code or the inputs of a map. MapRun.Verify returns the
// warnings. A refusal is an error that wraps a *Finding and matches ErrInvalid.
type Finding struct { //nolint:errname // most findings are warnings
	// Code names the cause. Refusals have compile, not-allowed, limit, conflict, no-function,
	// takes-context or fold-types. With the first four, the error also wraps the *TaskError that
	// each input would have had. The codes package-variables, hidden-result and omitted-field
	// refuse only a new job, and the last two only one without a fold. Other warnings have
	// concrete-error, input-json, unfit-input, no-speculation or unchecked. Later
	// versions can add codes.
	Code     string
	Function string // name of the function that it concerns, or empty
	Message  string // for people; positions in the source are LINE:COLUMN
}

// Error returns the code and the message.
func (f *Finding) Error() string { return f.Code + ": " + f.Message }

// Unwrap returns the errors that a refusal matches.
func (f *Finding) Unwrap() []error {
	if warning.IsTaskError(f.Code) {
		return []error{ErrInvalid, &TaskError{Kind: f.Code, Message: f.Message}}
	}
	return []error{ErrInvalid}
}

func newFinding(f *api.Finding) Finding { return Finding{f.Code, f.Function, f.Message} }

// Verify checks the map with all its inputs, and returns the warnings. It creates no job and runs
// nothing. The warning unfit-input names the first input that will fail because the function cannot
// read it.
//
// Results and Submit check the options, the code and the files too, before anything runs. But they
// find a wrong input, such as one without a member that the command names, only after the earlier
// inputs have started. So call Verify first if the inputs can be read twice, as with Values.
func (r *MapRun) Verify(ctx context.Context) (warnings []Finding, err error) {
	m := r.describe()
	findings, err := check.WithInputs(ctx, r.c.farm, m)
	for _, f := range findings {
		warnings = append(warnings, newFinding(f))
	}
	if m.AsksToSpeculate() && kinds.AsksToWrite(m.Grants) {
		warnings = append(warnings, Finding{Code: warning.NoSpeculation, Message: warning.NoSecondAttempts})
	}
	return warnings, r.wrapError(err)
}
