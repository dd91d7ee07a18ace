package scheduler

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// viewsOfState are the types that may refer to State. The first two last only for one command or
// query, and the others have functions instead of data.
var viewsOfState = []string{"submitBatch", "WaitReasons", "rules", "commandSpec"}

// TestPartsDoNotKnowState checks that no part of the state has a State in a field, or receives one.
func TestPartsDoNotKnowState(t *testing.T) {
	for _, f := range parse(t, ".", isSource).files {
		for node := range ast.Preorder(f) {
			switch d := node.(type) {
			case *ast.TypeSpec:
				if mentionsState(d.Type) && !slices.Contains(viewsOfState, d.Name.Name) {
					t.Errorf("type %s refers to State", d.Name)
				}
			case *ast.FuncDecl:
				if d.Recv != nil && mentionsState(d.Type.Params) && !isMethodOfRules(d) {
					t.Errorf("method %s of %s receives a State", d.Name, types.ExprString(d.Recv.List[0].Type))
				}
			}
		}
	}
}

// methodsOfState is the number of State's methods. Lower it when a method goes, and never raise it.
const methodsOfState = 679

// TestStateGainsNoMethods keeps new rules on the parts and records, whose methods can change less.
func TestStateGainsNoMethods(t *testing.T) {
	count := 0
	for _, f := range parse(t, ".", isSource).files {
		for _, d := range f.Decls {
			fn, isFunction := d.(*ast.FuncDecl)
			if isFunction && actsAsMethodOfState(fn) {
				count++
			}
		}
	}
	switch {
	case count > methodsOfState:
		t.Errorf(`State has %d methods instead of %d: see "Where a rule belongs" in doc.go`, count, methodsOfState)
	case count < methodsOfState:
		t.Errorf("State has only %d methods: lower methodsOfState", count)
	}
}

// actsAsMethodOfState reports whether a function has the receiver State, or takes a
// State instead. The generic functions of command specs do not count, because a method cannot be generic.
func actsAsMethodOfState(fn *ast.FuncDecl) bool {
	if fn.Recv != nil {
		return mentionsState(fn.Recv)
	}
	return fn.Type.TypeParams == nil && mentionsState(fn.Type.Params)
}

// The compiler generates a wrapper for each of State's methods in each type that embeds it. That
// adds more than a second to every build of these tests.
func TestNoTypeEmbedsState(t *testing.T) {
	isTest := func(name string) bool { return strings.HasSuffix(name, "_test.go") }
	for _, f := range parse(t, ".", isTest).files {
		for node := range ast.Preorder(f) {
			s, ok := node.(*ast.StructType)
			if !ok {
				continue
			}
			for _, field := range s.Fields.List {
				if field.Names == nil && mentionsState(field.Type) {
					t.Errorf("%s: give this field a name", fileSet.Position(field.Pos()))
				}
			}
		}
	}
}

// mentionsState reports whether a part of a declaration contains the type *State.
func mentionsState(part ast.Node) bool {
	for node := range ast.Preorder(part) {
		if pointer, ok := node.(*ast.StarExpr); ok && types.ExprString(pointer) == "*State" {
			return true
		}
	}
	return false
}

// TestAllRulesAreListed checks that package since declares each constant that is compared with a
// feature level, or is described as one. The second check finds the rules that only other packages
// apply.
func TestAllRulesAreListed(t *testing.T) {
	others := slices.DeleteFunc(parseAll(t).files, func(f *ast.File) bool { return f.Name.Name == "since" })
	unlisted := constantNames(others)
	for _, bound := range []string{"FirstLevel", "FloorLevel", "NewestLevel"} {
		delete(unlisted, bound)
	}
	describesRule := regexp.MustCompile(`^// \w+ is the (feature )?level from which`)
	for _, f := range others {
		for node := range ast.Preorder(f) {
			for _, x := range comparedWithLevel(node) {
				_, isNumber := x.(*ast.BasicLit)
				if name := strings.TrimPrefix(types.ExprString(x), "record."); isNumber || unlisted[name] {
					t.Errorf("%s: the level %s needs a constant in package since", fileSet.Position(x.Pos()), name)
				}
			}
			c, isComment := node.(*ast.Comment)
			if isComment && describesRule.MatchString(c.Text) {
				t.Errorf("%s: this rule belongs in package since", fileSet.Position(c.Pos()))
			}
		}
	}
}

func constantNames(files []*ast.File) map[string]bool {
	names := map[string]bool{}
	for _, f := range files {
		for node := range ast.Preorder(f) {
			d, ok := node.(*ast.GenDecl)
			if !ok || d.Tok != token.CONST {
				continue
			}
			for _, spec := range d.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					names[name.Name] = true
				}
			}
		}
	}
	return names
}

var levelOperand = regexp.MustCompile(`^(\w+\.)*[lL]evel$`)

// comparedWithLevel returns the operands of a binary expression if one of them is a feature level.
func comparedWithLevel(node ast.Node) []ast.Expr {
	x, ok := node.(*ast.BinaryExpr)
	if !ok {
		return nil
	}
	operands := []ast.Expr{x.X, x.Y}
	if !slices.ContainsFunc(operands, func(o ast.Expr) bool { return levelOperand.MatchString(types.ExprString(o)) }) {
		return nil
	}
	return operands
}
