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

// linearLimit is the maximum duration of the check for one namespace.
const linearLimit = 2 * time.Minute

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
		case opRead, opGet, opPeek: // they return the number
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
func (x *run) checkLinearizable(ops []*Op, ends map[string]*tasks.Info) error {
	spaces := map[string][]porcupine.Operation{}
	end := int64(x.history.now())
	for _, o := range ops {
		if p, ok := modelOperation(o, ends[o.Task], end); ok {
			spaces[o.Namespace] = append(spaces[o.Namespace], p)
		}
	}
	n := 0
	for ns, list := range spaces {
		n += len(list)
		if err := x.checkModel(counterModel, promiseReads, ns, list); err != nil {
			return err
		}
	}
	x.checked("%d calls on %d namespaces are linearizable", n, len(spaces))
	return nil
}

// checkModel reports a violation of promise, with a picture, if the calls on an object are not
// linearizable.
func (x *run) checkModel(model porcupine.Model, promise, object string, calls []porcupine.Operation) error {
	result, info := porcupine.CheckOperationsVerbose(model, calls, linearLimit)
	if result == porcupine.Ok {
		return nil
	}
	path := filepath.Join(x.dir, "linearizability-"+object+".html")
	if result == porcupine.Unknown {
		x.violate(promise, "the check did not finish within %v for the %d calls on %s; see %s", linearLimit, len(calls), object, path)
	} else {
		x.violate(promise, "the answers of the %d calls on %s are not linearizable; see %s", len(calls), object, path)
	}
	return porcupine.VisualizePath(model, info, path)
}

// modelOperation converts a call for the model. i is the final state of its task, or nil, and end
// is the end of the run. It returns false if the model does not cover the call, or if the call had
// no effect.
func modelOperation(o *Op, i *tasks.Info, end int64) (porcupine.Operation, bool) {
	kinds := []string{opAdd, opLong, opDelayed, opTwice, opText, opRead, opSet, opGet, opSwap, opBig, opBigGet, opCount, opPeek}
	p := porcupine.Operation{ClientId: o.Client, Input: *o, Call: int64(o.Call), Output: o.Value, Return: int64(o.Return)}
	// The namespaces "queue-N" have a list, and no number.
	if !slices.Contains(kinds, o.Kind) || strings.HasPrefix(o.Namespace, "queue-") {
		return p, false
	}
	if o.Outcome == answered {
		return p, true
	}
	p.Return = end
	if o.Kind == opSet && o.Outcome == unknown {
		return p, true // the model may place it last, where no read sees its effect
	}
	if i == nil || i.State != tasks.Succeeded {
		return p, false
	}
	value, err := decodeNumber(i.Value)
	p.Output = value
	return p, err == nil
}
