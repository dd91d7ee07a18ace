package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"iter"
	"slices"
	"strings"
)

// maxCandidates is the number of functions that an error lists.
const maxCandidates = 20

// functions yields the top-level functions that have a name which code can use.
func (s *Source) functions() iter.Seq[*ast.FuncDecl] {
	return func(yield func(*ast.FuncDecl) bool) {
		for _, f := range s.Files {
			for _, d := range f.Syntax.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok || fn.Recv != nil || fn.Name.Name == "init" || fn.Name.Name == "_" {
					continue
				}
				if !yield(fn) {
					return
				}
			}
		}
	}
}

// Function returns the declaration of a top-level function, or nil.
func (s *Source) Function(name string) *ast.FuncDecl {
	for fn := range s.functions() {
		if fn.Name.Name == name {
			return fn
		}
	}
	return nil
}

// HasMain reports whether the package is a package main with a function main.
func (s *Source) HasMain() bool { return s.Name == "main" && s.Function("main") != nil }

// callable reports whether tasks can call a function by its name: it is neither generic nor the
// program's function main.
func (s *Source) callable(fn *ast.FuncDecl) bool {
	return fn.Type.TypeParams == nil && (s.Name != "main" || fn.Name.Name != "main")
}

// CheckCall returns an error unless a task can call the function with this name. The empty name
// stands for a task that runs main.
func (p *Package) CheckCall(ctx context.Context, name string) error {
	fn := p.Function(name)
	switch {
	case name == "" && p.HasMain(), fn != nil && p.callable(fn):
		return nil
	case fn == nil && p.CheckMethod(name) == nil:
		return fmt.Errorf("%s is a method, so it needs a namespace for its fields, as in \"farm submit --ns NAME --call %[1]s %s\"", name, p.Dir)
	case fn != nil && fn.Type.TypeParams != nil:
		return fmt.Errorf("%s: %s is generic, so farm does not know its types: add a function without type parameters that calls it", p.Fset.Position(fn.Name.Pos()), name)
	case fn != nil: // the only other function that is not callable is main
		return fmt.Errorf("the function main of %s has no inputs and no result: run it without naming a function, as in \"farm submit %s\"", p.Dir, p.Dir)
	}
	wanted := name
	if name == "" {
		wanted = "main"
	}
	if err := p.errIfNeedsCgo(ctx, wanted); err != nil {
		return err
	}
	if name == "" && p.Name != "main" {
		return fmt.Errorf("%s is package %s, not package main, so the task must name a function to call; %s", p.Dir, p.Name, p.candidates(name))
	}
	return fmt.Errorf("%s declares no function %s; %s", p.Dir, wanted, p.candidates(name))
}

// Callable returns the sorted names of the functions that tasks can call.
func (s *Source) Callable() (names []string) {
	for fn := range s.functions() {
		if s.callable(fn) {
			names = append(names, fn.Name.Name)
		}
	}
	slices.Sort(names)
	return names
}

// candidates names the functions that the user may have meant.
func (s *Source) candidates(wanted string) string { return suggest(s.Callable(), wanted) }

// suggest returns the end of an error for a name that is not in a list.
func suggest(names []string, wanted string) string {
	if i := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, wanted) }); i >= 0 {
		return "did you mean " + names[i] + "?"
	}
	switch more := len(names) - maxCandidates; {
	case len(names) == 0:
		return "it has no function that a task can call"
	case more > 0:
		return fmt.Sprintf("it has %s and %d more", strings.Join(names[:maxCandidates], ", "), more)
	}
	return "it has " + strings.Join(names, ", ")
}
