package records

import (
	"go/token"
	"go/types"
	"strings"
	"testing"
)

func TestFoldKeys(t *testing.T) {
	for _, c := range []struct{ parameters, result, want, refusal string }{
		{"struct{ Files, NumReads int }", ` {"files": 1, "num_reads": 2}`, `{"files":1,"NumReads":2}`, ""},
		{"map[string][]struct{ NumReads int }", `{"a_b":[{"num-reads":2}]}`, `{"a_b":[{"NumReads":2}]}`, ""},
		{"int, *struct{ NumReads int }", `[1,{"num reads":2}]`, `[1,{"NumReads":2}]`, ""},
		{"struct{ N int `column:\"reads\"` }", `{"reads":2}`, `{"N":2}`, ""},
		{"struct{ NumReads int }", `{"num_reads":1,"NumReads":2}`, "", ""},
		{"struct{ Files int; cache int }", `{"files":1,"name":"a"}`, "", ""},
		{"struct{ Files, Reads int }", `{"files":1}`, "", ""},
		{"struct{ Files int; A *int; B int `json:\",omitempty\"` }", `{"files":1,"name":"a"}`, "", ""},
		{"struct{}", `{"files":1}`, "", ""},
		{"struct{ Files, Reads int }", `{"files":1,"count":2}`, "", `key "count"`},
		{"[]struct{ In struct{ Names []string } }", `[{"in":{"names":[]}},{"in":{"files":[]}}]`, "", "field Names"},
		{"struct{ ID int }", `{"_id":1}`, "", "field ID"},
		{"struct{ Files, reads int }", `{"files":1,"reads":2}`, "", "not exported"},
		{"struct{ Files, numReads int }", `{"files":1,"num_reads":2}`, "", "not exported"},
		{"struct{ total int }", `{"reads":2}`, "", "not exported"},
	} {
		function, err := types.Eval(token.NewFileSet(), nil, token.NoPos, "(func("+c.parameters+"))(nil)")
		if err != nil {
			t.Fatal(err)
		}
		got, err := NewFoldKeys(Parameters(function.Type.(*types.Signature))).Match([]byte(c.result))
		if string(got) != c.want || (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s for %s: %s, %v", c.result, c.parameters, got, err)
		}
	}
}
