package worker

import (
	"context"
	"encoding/json"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/program/schema"
	"farm/namespace"
	"farm/worker/internal/outcome"
)

// forMethods lends steps of cells to the methods of programs. It implements program.Namespaces.
type forMethods struct{ cells *cellExecutor }

// Bind implements program.Namespaces. Like a check of source, it leaves the namespace of its child alone.
func (m forMethods) Bind(ctx context.Context, items map[string][]byte, description []byte) ([]byte, error) {
	return m.cells.check(ctx, &request{kind: bindFields, value: description, items: items})
}

// bindReceiver is the child's side of Bind.
func bindReceiver(items namespace.Items, description []byte) *response {
	var r schema.Receiver
	if err := json.Unmarshal(description, &r); err != nil {
		return &response{failure: outcome.FailureOf(outcome.Invalid, err, true)}
	}
	binding, err := namespace.Bind(items, r)
	if err != nil {
		return &response{failure: outcome.FailureOf(outcome.Compile, err, true)}
	}
	answer, err := json.Marshal(binding)
	if err != nil {
		return brokenChild(err)
	}
	return &response{value: answer}
}

// AttachArguments implements program.Namespaces.
func (m forMethods) AttachArguments(in *api.Assign, subtasks []*api.Submit) ([]chunk.Chunk, *outcome.Failure) {
	return m.cells.attachArguments(in, subtasks)
}
