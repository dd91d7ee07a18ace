package chaos

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"farm/tasks"
)

// This file checks the calls on counters and other single variables. Package porcupine searches for
// a serial order of the calls in which a model gives the same answers as the farm.

// linearizabilityTimeout is the maximum duration of the check for one namespace.
const linearizabilityTimeout = 2 * time.Minute

// counterState is a namespace with a number, and perhaps a large string of equal letters.
type counterState struct{ number, letter int }

// counterModel describes the calls on a counterState. A write of the string also increases the
// number, so its answer shows its position among the calls. These writes are slow and overlap, and
// without that hint the search would have to try all their orders.
var counterModel = porcupine.Model{
	Init: func() any { return counterState{} },
	Step: func(state, input, output any) (bool, any) {
		s, in, out := state.(counterState), input.(Op), output.(int)
		switch in.Kind {
		case opRead, opGet, opPeek:
			return out == s.number, s
		case opBigGet:
			return out == s.letter, s
		case opSet:
			s.number = in.Arg
			return true, s
		case opBig:
			s.letter = in.Arg
			s.number++
		case opSwap:
			if s.number == in.Expected {
				s.number = in.Arg
			}
		default: // all other kinds add 1
			s.number++
		}
		return out == s.number, s
	},
	DescribeOperation: func(input, output any) string {
		in := input.(Op)
		switch in.Kind {
		case opSet:
			return fmt.Sprintf("%s %d", in.Kind, in.Arg)
		case opBig:
			return fmt.Sprintf("%s %d: %d", in.Kind, in.Arg, output)
		case opSwap:
			return fmt.Sprintf("swap %d for %d: %d", in.Expected, in.Arg, output)
		}
		return fmt.Sprintf("%s: %d", in.Kind, output)
	},
	DescribeState: func(s any) string { return fmt.Sprint(s) },
}

// checkLinearizable searches for an order of all calls on a namespace that explains every
// answer. A call without an answer can take effect at any later time, but only if its task
// succeeded.
func (h *harness) checkLinearizable(ops []*Op, finalStates map[string]*tasks.Info) error {
	byNamespace := map[string][]porcupine.Operation{}
	end := int64(h.history.now())
	for _, op := range ops {
		if p, ok := modelOperation(op, finalStates[op.Task], end); ok {
			byNamespace[op.Namespace] = append(byNamespace[op.Namespace], p)
		}
	}
	count := 0
	for ns, list := range byNamespace {
		count += len(list)
		if err := h.checkModel(counterModel, promiseReads, ns, list); err != nil {
			return err
		}
	}
	h.recordCheck("%d calls on %d namespaces are linearizable", count, len(byNamespace))
	return nil
}

// checkModel reports a violation of promise, with a picture, if the calls on an object are not
// linearizable.
func (h *harness) checkModel(model porcupine.Model, promise, object string, calls []porcupine.Operation) error {
	result, info := porcupine.CheckOperationsVerbose(model, calls, linearizabilityTimeout)
	if result == porcupine.Ok {
		return nil
	}
	path := filepath.Join(h.dir, "linearizability-"+object+".html")
	if result == porcupine.Unknown {
		h.violate(promise, "the check did not finish within %v for the %d calls on %s; see %s", linearizabilityTimeout, len(calls), object, path)
	} else {
		h.violate(promise, "the answers of the %d calls on %s are not linearizable; see %s", len(calls), object, path)
	}
	return porcupine.VisualizePath(model, info, path)
}

// modelOperation converts a call for the model. final is the final state of its task, or nil, and
// end is the end of the run. It returns false if the model does not cover the call, or if the call
// had no effect.
func modelOperation(op *Op, final *tasks.Info, end int64) (porcupine.Operation, bool) {
	kinds := []string{opAdd, opLong, opDelayed, opTwice, opText, opRead, opSet, opGet, opSwap, opBig, opBigGet, opCount, opPeek}
	operation := porcupine.Operation{ClientId: op.Client, Input: *op, Call: int64(op.Call), Output: op.Value, Return: int64(op.Return)}
	// The namespaces "queue-N" have a list, and no number.
	if !slices.Contains(kinds, op.Kind) || strings.HasPrefix(op.Namespace, "queue-") {
		return operation, false
	}
	if op.Outcome == outcomeAnswered {
		return operation, true
	}
	operation.Return = end // without an answer, the call can take effect at any later time
	if op.Kind == opSet && op.Outcome == outcomeUnknown {
		return operation, true // the model may place it last, where no read sees its effect
	}
	if !hasSucceeded(final) {
		return operation, false
	}
	value, err := decodeNumber(final.Value)
	operation.Output = value
	return operation, err == nil
}
