package scheduler

import (
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
)

const storedTextFile = "testdata/storedtext/texts.golden"

// TestStoredText protects texts that the state stores: causes of failed tasks and problems of
// schedules. Nodes of different versions must store the same text, or their states differ. So a
// change of a text in the golden file needs a higher feature level, like any other change of a
// rule. New texts may be added for new rules.
func TestStoredText(t *testing.T) {
	texts := parseAll(t).storedTexts(t)
	if *update {
		if err := os.WriteFile(storedTextFile, []byte(strings.Join(texts, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(storedTextFile)
	if err != nil {
		t.Fatal(err)
	}
	for text := range strings.Lines(string(want)) {
		text = strings.TrimSuffix(text, "\n")
		i := slices.Index(texts, text)
		if i < 0 {
			t.Errorf("this text can be in the state of other nodes, so it must stay: %s", text)
			continue
		}
		texts = slices.Delete(texts, i, i+1)
	}
	if len(texts) > 0 {
		t.Errorf("there are new texts; add them with -update: %s", texts)
	}
}

// storedTexts returns the string literals with a space in all functions that store a text, and
// in the functions that they call.
func (s *sources) storedTexts(t *testing.T) (texts []string) {
	t.Helper()
	info := s.check(t)
	bodies := s.bodiesOfSpecs(info)
	var next []types.Object
	for _, f := range s.files {
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			bodies[info.Defs[fn.Name]] = []ast.Node{fn}
			if storesText(fn) {
				next = append(next, info.Defs[fn.Name])
			}
		}
	}
	if len(next) < 5 {
		t.Fatalf("only %d functions store a text", len(next))
	}
	seen := map[types.Object]bool{}
	for ; len(next) > 0; next = next[1:] {
		if seen[next[0]] || bodies[next[0]] == nil {
			continue
		}
		seen[next[0]] = true
		for _, body := range bodies[next[0]] {
			for n := range ast.Preorder(body) {
				switch n := n.(type) {
				case *ast.Ident:
					next = append(next, declared(info.Uses[n]))
				case *ast.BasicLit:
					if n.Kind == token.STRING && strings.Contains(n.Value, " ") && !strings.HasPrefix(n.Value, `"scheduler: `) { // panics
						texts = append(texts, n.Value)
					}
				}
			}
		}
	}
	slices.Sort(texts)
	return texts
}

// bodiesOfSpecs returns the code that a call through a command spec can reach. A method of
// commandSpec reaches the same method of the type rules. A column reaches its function in each spec.
func (s *sources) bodiesOfSpecs(info *types.Info) map[types.Object][]ast.Node {
	bodies := map[types.Object][]ast.Node{}
	for _, f := range s.files {
		for node := range ast.Preorder(f) {
			if fn, ok := node.(*ast.FuncDecl); ok && isMethodOfRules(fn) {
				own := info.Defs[fn.Name].Pkg()
				if method, _, _ := types.LookupFieldOrMethod(own.Scope().Lookup("commandSpec").Type(), false, own, fn.Name.Name); method != nil {
					bodies[method] = []ast.Node{fn}
				}
			}
			literal, ok := node.(*ast.CompositeLit)
			if !ok || literal.Type == nil || !strings.HasPrefix(types.ExprString(literal.Type), "rules[") {
				continue
			}
			for _, element := range literal.Elts {
				pair := element.(*ast.KeyValueExpr)
				column := declared(info.Uses[pair.Key.(*ast.Ident)])
				bodies[column] = append(bodies[column], pair.Value)
			}
		}
	}
	return bodies
}

// declared returns the declaration of a field or method, also if it belongs to an instance of a
// generic type.
func declared(x types.Object) types.Object {
	switch x := x.(type) {
	case *types.Var:
		return x.Origin()
	case *types.Func:
		return x.Origin()
	}
	return x
}

// storingFunctions give a task a cause or add an audit event. The names are in lower case, so that
// it does not matter whether they are exported.
var storingFunctions = []string{"addcause", "addfailure", "fail", "endattempt", "carryoutverdict", "audit"}

// storesText reports whether a function calls one of storingFunctions or sets the problem of a
// schedule. followTokens counts too, because it completes the commands that audit tokens.
func storesText(fn *ast.FuncDecl) (stores bool) {
	stores = fn.Name.Name == "followTokens"
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			call, ok := n.Fun.(*ast.SelectorExpr)
			stores = stores || (ok && slices.Contains(storingFunctions, strings.ToLower(call.Sel.Name)))
		case *ast.AssignStmt:
			for _, x := range n.Lhs {
				field, ok := x.(*ast.SelectorExpr)
				stores = stores || ok && field.Sel.Name == "Problem"
			}
		}
		return true
	})
	return stores
}
