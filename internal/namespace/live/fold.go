package live

import (
	"encoding/json"
	"fmt"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/base/text/plainjson"
	"farm/internal/command/argv"
	ns "farm/internal/namespace"
	"farm/internal/tables/records"
)

// fitFoldInputs renames the JSON keys in the inputs of a fold, which are results of other tasks, so
// that they match the fields of its parameters: num_reads becomes NumReads.
func (t *tx) fitFoldInputs(u *unit) error {
	keys := records.NewFoldKeys(parametersOf(u))
	if keys == nil {
		return nil
	}
	t.run.Inputs = slices.Clone(t.run.Inputs)
	isOutput := t.run.InputType == argv.OutputType
	for i, result := range t.run.Inputs {
		if isOutput {
			result, _ = argv.DecodeOutput(result) // setOutputArgs reports an invalid output later
		}
		// An encoded value of the parameter's own type needs no JSON.
		arrivesExactly := t.encodedInput(i) != nil && len(u.In) == 1 && hasTypeOf(t.encodedInput(i), u.In[0])
		if arrivesExactly || !plainjson.Valid(result) {
			continue
		}
		matched, err := keys.Match(result)
		switch {
		case err != nil:
			return &ns.CallError{Func: t.run.Call, Input: i, Err: fmt.Errorf("%w: %w", ns.ErrBadValue, err)}
		case matched == nil: // no key needs another name
			continue
		case isOutput:
			t.run.Inputs[i] = argv.EncodeOutput(matched)
		default:
			t.run.Inputs[i] = json.RawMessage(matched)
		}
	}
	return nil
}

// parametersOf describes the parameters of a unit's function for package records.
func parametersOf(u *unit) *records.Type {
	var list []*types.Var
	for _, v := range u.In {
		list = append(list, types.NewParam(token.NoPos, nil, v.Name, v.Type))
	}
	return records.Parameters(types.NewSignatureType(nil, nil, nil, types.NewTuple(list...), nil, false))
}
