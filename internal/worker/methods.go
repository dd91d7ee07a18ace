package worker

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/internal/value/schema"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

// forMethods implements program.Namespaces. The methods of compiled programs need two steps that
// the executor for cells already has: declaring the fields of a receiver as variables of a
// namespace, and moving large arguments into chunks.
type forMethods struct{ cells *cellExecutor }

// Bind implements program.Namespaces. description is a schema.Receiver, and the result a
// schema.Binding, both as JSON. Bind compiles the declarations in a child for cells, without
// touching the namespace that this child holds.
func (m forMethods) Bind(ctx context.Context, items map[string][]byte, description []byte) ([]byte, error) {
	answer, err := m.cells.check(ctx, &request{kind: bindFields, value: description, items: items})
	var refusal bindRefusal
	isRefusal := err == nil && json.Unmarshal(answer, &refusal) == nil && refusal.Refusal != ""
	if !isRefusal {
		return answer, err
	}
	f := &outcome.Failure{Kind: outcome.Compile, Message: text.Clip(refusal.Refusal, maxRefusal), Advice: text.Clip(refusal.Advice, maxRefusal), Permanent: true}
	return nil, runner.TaskError{Failure: f}
}

// bindRefusal is the child's answer in place of a schema.Binding if the refusal has its own advice.
// An ordinary failure would not do: it has only one text, to which the caller would add the general
// advice for old code.
type bindRefusal struct{ Refusal, Advice string }

// maxRefusal limits each text of a bindRefusal, in bytes.
const maxRefusal = 2 << 10

// bindReceiver is the child's side of Bind.
func bindReceiver(items namespace.Items, description []byte) *response {
	var receiver schema.Receiver
	if err := json.Unmarshal(description, &receiver); err != nil {
		return &response{failure: permanentFailure(outcome.Invalid, err)}
	}
	binding, err := namespace.Bind(items, receiver)
	if replaced, ok := errors.AsType[*schema.ReplacedError](err); ok {
		advice := strings.Join(replaced.Replaced, "; ") + `; or remove the code that needs the old type with "farm remove"`
		return answerOfBind(bindRefusal{Refusal: replaced.Error(), Advice: advice})
	}
	if err != nil {
		return &response{failure: permanentFailure(outcome.Compile, err)}
	}
	return answerOfBind(binding)
}

func answerOfBind(v any) *response {
	answer, err := json.Marshal(v)
	if err != nil {
		return brokenChild(err)
	}
	return &response{value: answer}
}

// AttachArguments implements program.Namespaces.
func (m forMethods) AttachArguments(subtasks []*api.Submit) ([]chunk.Chunk, *outcome.Failure) {
	return m.cells.attachArguments(subtasks)
}
