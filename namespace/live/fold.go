package live

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/types"
	"sync"

	"farm/internal/command/argv"
	"farm/internal/tables/records"
	"farm/internal/work/finding"
)

// warnOfUnreadResults prints a warning if a fold can read nothing of any of its results. That is no error, because
// the results can omit empty fields, and a fold can merely count them.
func (t *tx) warnOfUnreadResults(u *unit) {
	parameters := sync.OnceValue(func() *records.Type { return parametersOf(u) })
	unread := ""
	for i, result := range t.run.Inputs {
		if t.run.InputType == argv.OutputType {
			result, _ = argv.DecodeOutput(result) // the call reports an error
		}
		hasKeys := bytes.IndexByte(result, ':') >= 0
		if !hasKeys {
			continue
		}
		arrivesExactly := t.encodedInput(i) != nil && len(u.In) == 1 && hasTypeOf(t.encodedInput(i), u.In[0])
		if arrivesExactly || !json.Valid(result) {
			return
		}
		unread = parameters().Unread(result)
		if unread == "" {
			return
		}
	}
	if unread != "" {
		fmt.Fprintln(t.live.opt.Stderr, finding.FoldWarning+unread)
	}
}

func parametersOf(u *unit) *records.Type {
	var list []*types.Var
	for _, v := range u.In {
		list = append(list, types.NewParam(0, nil, v.Name, v.Type))
	}
	return records.Parameters(types.NewSignatureType(nil, nil, nil, types.NewTuple(list...), nil, false))
}
