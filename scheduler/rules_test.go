package scheduler

import (
	"bytes"
	"go/ast"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

func receiverOf(fn *ast.FuncDecl) string {
	if fn.Recv == nil {
		return ""
	}
	return types.ExprString(fn.Recv.List[0].Type)
}

func isMethodOfRules(fn *ast.FuncDecl) bool { return strings.HasPrefix(receiverOf(fn), "*rules[") }

// typesWithMethod returns the sorted types that declare a method themselves.
func (s *sources) typesWithMethod(name string) (list []string) {
	for _, f := range s.files {
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Name.Name == name {
				list = append(list, strings.TrimPrefix(receiverOf(fn), "*"))
			}
		}
	}
	slices.Sort(list)
	return list
}

// commandsByType returns a command of each type that the log can have, by the name of that type.
func commandsByType() map[string]record.Command {
	commands := map[string]record.Command{}
	for _, c := range []record.Command{&record.As{}, &record.PutSchedule{}} { // these need a command inside
		commands[reflect.TypeOf(c).Elem().Name()] = c
	}
	for kind := range 256 {
		c, err := record.DecodeCommand(wire.NewReader(append([]byte{byte(kind)}, bytes.Repeat([]byte{0}, 200)...)))
		if err == nil {
			commands[reflect.TypeOf(c).Elem().Name()] = c
		}
	}
	return commands
}

// casesOfCommandSpecOf returns the names of the commands that commandSpecOf lists. All others get
// its default.
func casesOfCommandSpecOf(t *testing.T) (names []string) {
	t.Helper()
	for node := range ast.Preorder(parse(t, ".", func(name string) bool { return name == "rules.go" }).files[0]) {
		if clause, ok := node.(*ast.CaseClause); ok {
			for _, x := range clause.List {
				names = append(names, strings.TrimPrefix(types.ExprString(x), "*record."))
			}
		}
	}
	return names
}

func TestEachCommandHasASpec(t *testing.T) {
	source, commands := parse(t, "record", isSource), commandsByType()
	withRow := casesOfCommandSpecOf(t)
	for _, name := range source.typesWithMethod("AppendTo") {
		switch {
		case name == "Access": // a part of Complete
		case !slices.Contains(withRow, name):
			t.Errorf("%s has no spec: see rules.go", name)
		case commands[name] == nil:
			t.Errorf("%s is not decoded from zeros: add it to commandsByType", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		spec := reflect.ValueOf(commandSpecOf(commands[name])).Elem()
		for i := range spec.NumField() {
			if spec.Field(i).IsZero() {
				t.Errorf("the spec of %s has no column %s", name, spec.Type().Field(i).Name)
			}
		}
	}
}

// foreignCommand is a command of another package.
type foreignCommand struct{}

func (*foreignCommand) AppendTo(b []byte) []byte { return b }

func TestNoTokenMayRequestAForeignCommand(t *testing.T) {
	s := newSecuredState(t)
	if r := s.state.Permits(s.admin, &foreignCommand{}); r.Code != record.Denied {
		t.Errorf("got %+v, want Denied", r)
	}
}
