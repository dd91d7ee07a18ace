package tasks

import (
	"context"

	"farm/api"
	"farm/internal/net/traceparent"
)

// submitCall returns the call that submits a task. If ctx has an OpenTelemetry span, the task
// continues its trace.
func submitCall(ctx context.Context, msg *api.Submit) *api.Call {
	msg.Trace = traceparent.From(ctx)
	return &api.Call{Op: &api.Call_Submit{Submit: msg}}
}
