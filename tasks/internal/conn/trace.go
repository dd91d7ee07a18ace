package conn

import (
	"context"

	"farm/internal/api"
	"farm/internal/base/net/traceparent"
	"farm/internal/work/taskopts"
)

// SubmitCall returns the call that submits a task. If ctx has an OpenTelemetry span, the task
// continues its trace. ctx also decides whether a task in a namespace leaves a receipt there.
func SubmitCall(ctx context.Context, msg *api.Submit) *api.Call {
	msg.Trace = traceparent.From(ctx)
	msg.NoReceipt = msg.Namespace != "" && taskopts.LeavesNoReceipt(ctx)
	return &api.Call{Op: &api.Call_Submit{Submit: msg}}
}
