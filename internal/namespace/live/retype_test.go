package live

import (
	"maps"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

// TestTypeChanges changes types whose values are in variables. It uses one live namespace,
// and another one that is restored before every cell.
func TestTypeChanges(t *testing.T) { onEngines(t, typeChanges) }

func typeChanges(t *testing.T, engine string) {
	for _, x := range []struct {
		name  string
		cells []string // all but the last one must succeed
		want  string   // JSON or error of the last one
	}{
		{"a type that gains a field", []string{
			"type Trade struct{ Qty int }\ntrades := []Trade{{1}, {2}}\nbest := &trades[1]",
			"type Trade struct{ Qty int; Fee float64 }",
			"best.Fee = 0.5\ntrades"}, `[{"Qty":1,"Fee":0},{"Qty":2,"Fee":0.5}]`},
		{"a field in front, used in the same cell", []string{
			"type Trade struct{ Qty int; Name string }\nbyName := map[string]*Trade{\"a\": {1, \"a\"}}",
			"type Trade struct{ ID, Qty int; Name string }\nbyName[\"a\"].ID = 7\n*byName[\"a\"]"}, `{"ID":7,"Qty":1,"Name":"a"}`},
		{"a type within another one", []string{
			"type In struct{ A int }\ntype Out struct{ In In; List [2]In }\nout := Out{In{1}, [2]In{{2}, {3}}}",
			"type In struct{ A int; B string }",
			"out"}, `{"In":{"A":1,"B":""},"List":[{"A":2,"B":""},{"A":3,"B":""}]}`},
		{"a value in an interface", []string{
			"type T struct{ A int }\nvar x any = []any{T{1}, 2}",
			"type T struct{ A, B int }",
			"x.([]any)[0].(T)"}, `{"A":1,"B":0}`},
		{"a value in an interface, with a field whose old type the variable has too", []string{
			"type T struct{ A int }\nx := map[int]any{1: T{7}}",
			"type T struct{ A float64 }"},
			`1:6: type T is changed but x still holds a value that does not fit: field A was int and is float64: remove it, or define it again in this cell`},
		{"a value in an interface, with fields whose memory stays the same", []string{
			"type In struct{ A int }\ntype T struct{ A int; In *In }\nx := map[*In]any{nil: T{7, &In{8}}}",
			"type In struct{ B, A int }\ntype T struct{ A int64; In *In }",
			"x[nil].(T)"}, `{"A":7,"In":{"B":0,"A":8}}`},
		{"a value in an interface, with a struct without a name whose fields change places", []string{
			"type T struct{ P []struct{ X, Y int } }\nvar x any = T{[]struct{ X, Y int }{{1, 2}}}",
			"type T struct{ P []struct{ Y, X int } }"},
			`1:1: type struct{X int; Y int} is changed but x still holds a value that does not fit: a struct without a name has other fields: remove it, or define it again in this cell`},
		{"a value in an interface, with a struct without a name that stays", []string{
			"type T struct{ P map[int]*struct{ X int `json:\"x\"`; Up *T } }\nvar x any = T{map[int]*struct{ X int `json:\"x\"`; Up *T }{1: {X: 2}}}",
			"type T struct{ N int; P map[int]*struct{ X int `json:\"x\"`; Up *T } }",
			"x.(T).P[1].X"}, `2`},
		{"one of two equal structs without a name", []string{
			"type T struct{ A, B map[int]struct{ X int } }\nx := T{B: map[int]struct{ X int }{1: {2}}}",
			"type T struct{ A map[int]struct{ X int }; B map[int]struct{ S string; X int } }"},
			`1:1: type map[int]struct{X int} is changed but x still holds a value that does not fit: a struct without a name has other fields: remove it, or define it again in this cell`},
		{"both of two equal structs without a name", []string{
			"type T struct{ A, B map[int]struct{ X int } }\nx := T{B: map[int]struct{ X int }{1: {2}}}",
			"type T struct{ A, B map[int]struct{ S string; X int } }",
			"x.B[1].X"}, `2`},
		{"keys of a map", []string{
			"type K struct{ A int }\nm := map[K]int{{1}: 10, {2}: 20}",
			"type K struct{ A, B int }",
			"m[K{2, 0}]"}, `20`},
		{"variables of other types", []string{
			"type Box struct{ X any }\ntype Stack[T any] struct{ xs []T }\ntype Trade struct{ Qty int }\nb := Box{1}\ns := &Stack[string]{}",
			"type Trade struct{ Fee float64 }",
			"b.X.(int)"}, `1`},
		{"the type and its variable in one cell", []string{
			"type Trade struct{ Qty int }\ntrades := []Trade{{1}}",
			"type Trade struct{ Qty string }\ntrades := []Trade{{\"x\"}}\ntrades"}, `[{"Qty":"x"}]`},
		{"a variable made of its old value", []string{
			"type Trade struct{ Qty int }\ntrades := []Trade{{1}}",
			"type Trade struct{ Qty, Fee int }\ntrades := append(trades, Trade{2, 3})\ntrades"}, `[{"Qty":1,"Fee":0},{"Qty":2,"Fee":3}]`},
		{"a variable read by a function before it is defined again", []string{
			"type Trade struct{ Qty int }\ntrades := []Trade{{1}}\nfunc count() int { return len(trades) }",
			"type Trade struct{ Qty string }\nn := count()\ntrades := []Trade{}"},
			`1:6: type Trade is changed but trades still holds a value that does not fit: field Qty was int and is string: remove it, or define it again in this cell`},
		{"a field that is gone", []string{
			"type Trade struct{ Qty, Fee int }\nother := 1\ntrades := []Trade{{1, 2}}",
			"type Trade struct{ Qty int }"},
			`1:6: type Trade is changed but trades still holds a value that does not fit: field Fee is gone: remove it, or define it again in this cell`},
		{"two variables that share memory", []string{
			"type Trade struct{ Qty, Fee int }\ntrades := []Trade{{1, 2}}\nbest := &trades[0]",
			"type Trade struct{ Qty int }\ntrades = nil"},
			`1:6: type Trade is changed but best, trades still hold values that do not fit: field Fee is gone: remove them, or define them again in this cell`},
		{"pointers to an empty struct, of which nobody knows whether they are equal", []string{
			"type H struct{}\np := &H{}",
			"type H struct{ X int }"},
			`1:6: type H is changed but p still holds a value that does not fit: remove it, or define it again in this cell`},
		{"another kind of type", []string{
			"type ID int\nid := ID(1)",
			"\ntype ID string"},
			`2:6: type ID is changed but id still holds a value that does not fit: it was int: remove it, or define it again in this cell`},
		{"an alias", []string{
			"type A = int\nvar a A = 1",
			"type A = string",
			"a + 1"}, `2`},
		{"a name that means something else elsewhere", []string{
			"type Trade struct{ Qty int }\nfunc f() int { Trade := 3; return Trade }\ntype S struct{ Trade int }\ns := S{f()}",
			"type Trade struct{}",
			"s.Trade"}, `3`},
	} {
		t.Run(x.name, func(t *testing.T) {
			if engine == ns.EngineYaegi && strings.HasPrefix(x.name, "a value in an interface") {
				t.Skip("the interpreter does not know the names of types without methods there")
			}
			warm, items := newOn(t, engine, LoadOptions{}), ns.Items{}
			defer warm.Close()
			for i, src := range x.cells {
				cold := New(LoadOptions{})
				if err := cold.Restore(maps.Clone(items)); err != nil {
					t.Fatal(err)
				}
				w, werr := runOn(t, warm, engine, src)
				c, cerr := runOn(t, cold, engine, src)
				cold.Close()
				if string(w.JSON) != string(c.JSON) || text(werr) != text(cerr) {
					t.Fatalf("%s:\nwarm: %s %v\ncold: %s %v", src, w.JSON, werr, c.JSON, cerr)
				}
				c.Delta.Apply(items)
				sameValues(t, warm.Items(), items)
				if got := string(w.JSON) + text(werr); i == len(x.cells)-1 && got != x.want {
					t.Errorf("\n got %s\nwant %s", got, x.want)
				} else if i < len(x.cells)-1 && werr != nil {
					t.Fatalf("%s: %v", src, werr)
				}
			}
		})
	}
}

// TestTypeChangesUnderFunctions changes types and declarations that stored functions use.
func TestTypeChangesUnderFunctions(t *testing.T) {
	runKeptCases(t, []keptCase{
		{"a type that gains a field", []string{
			"type P struct{ A int }\np := &P{1}\nvar get func() int\n{ q := P{5}; get = func() int { q.A++; return q.A*10 + p.A } }\nadd := (&P{7}).Add\nfunc (p *P) Add(n int) int { p.A += n; return p.A }",
			"type P struct{ B string; A int }\np.A = 2",
			"get()*100 + add(1)"}, "6208"},
		{"a function and the variable that holds it", []string{
			"func one() int { return 1 }\nf := one",
			"func one() int { return 11 }\nf := one",
			"f()"}, "11"},
	})
}
