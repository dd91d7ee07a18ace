package httpapi

import (
	"context"
	"errors"

	"farm/internal/frontend/view"
	"farm/tasks"
)

// StartedJob is the answer to a JobStart.
type StartedJob struct {
	view.JobJSON
	Warnings []Warning `json:"warnings,omitempty" about:"doubts about the code or the reused results of the job, which has started nevertheless"`
}

// Warning is a doubt about the code or the reused results of a job.
type Warning struct {
	Code    string `json:"code" about:"fold-json, concrete-error, hidden-result, omitted-field, package-variables, no-speculation, unchecked or unfollowed"`
	Message string `json:"message" about:"text for people"`
}

// verify refuses a job whose code or inputs cannot work, before anything runs. It keeps the warnings for the answer.
func (c *call) verify(spec tasks.Map, inputs jsonList) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), MaxStartTime)
	defer cancel()
	warnings, err := c.farm.Map(spec, inputs.compacted).Verify(ctx)
	if refused, ok := errors.AsType[*tasks.MapError](err); ok { // there is no job that the message could name
		return refused.Err
	}
	for _, w := range warnings {
		c.warnings = append(c.warnings, Warning{w.Code, w.Message})
	}
	return err
}
