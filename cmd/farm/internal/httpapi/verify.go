package httpapi

import (
	"context"
	"errors"
	"slices"

	"farm/cmd/farm/internal/view"
	"farm/internal/work/warning"
	"farm/tasks"
)

// StartedJob is the answer to a JobStart.
type StartedJob struct {
	view.JobJSON
	Warnings []Warning `json:"warnings,omitempty" about:"doubts about the code, the inputs or the results of the job, which has started nevertheless"`
}

// Warning is a doubt about the code, the inputs or the results of a job.
type Warning struct {
	Code    string `json:"code" about:"fold-types, concrete-error, hidden-result, omitted-field, package-variables, input-json, unfit-input, no-speculation, unchecked or unfollowed"`
	Message string `json:"message" about:"text for people"`
}

// verify refuses a job whose code or inputs cannot work, before anything runs. It keeps the
// warnings for the answer.
func (c *call) verify(run *tasks.MapRun, spec *tasks.Map) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), MaxStartTime)
	defer cancel()
	warnings, err := run.Verify(ctx)
	// Drop the wrapper, which names a job that does not exist.
	if refused, ok := errors.AsType[*tasks.MapError](err); ok {
		return refused.Err
	}
	for _, w := range warnings {
		if w.Code == warning.UnfitInput && !c.toleratesUnfit(ctx, run.ID, spec) {
			return badRequest("%s; with max_failures, the other inputs run", w.Message)
		}
		c.warn(w.Code, w.Message)
	}
	return err
}

// toleratesUnfit reports whether an input that does not fit the function gets a warning instead of
// status 400. That is the case if the request has max_failures or stop_after, or if the job exists
// already. Both fields of the request arrive in spec.StopAfter.
func (c *call) toleratesUnfit(ctx context.Context, id string, spec *tasks.Map) bool {
	if spec.StopAfter != 0 {
		return true
	}
	_, err := c.farm.JobHandle(id).Get(ctx)
	return err == nil
}

// warn adds a warning to the answer, unless the answer has the same message already.
func (c *call) warn(code, message string) {
	if !slices.ContainsFunc(c.warnings, func(w Warning) bool { return w.Message == message }) {
		c.warnings = append(c.warnings, Warning{code, message})
	}
}
