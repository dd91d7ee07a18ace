package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"

	"farm/internal/program/schema"
)

// A read can fill a cache, which is a field with the tag `farm:"-"`. The reads of a small object have
// fields of their own, so farm empties that cache after each change. The reads of a large object use
// the fields of the calls. If no call empties the cache, the same read then returns an old answer for
// ever. The tests of a program rarely have such a large object, so the deployment warns.

// CheckCaches returns a warning for each read whose caches no call ever resets. A call that changes one
// cache of the read prevents the warning, because that cache can be a flag that says whether the other
// caches are valid.
func (p *Package) CheckCaches(ctx context.Context) (warnings []string, err error) {
	if !p.hasText(schema.ReadMark) || !p.hasText("farm:\"-\"") {
		return nil, nil
	}
	_, info, err := p.checkBodies(ctx)
	if err != nil {
		return nil, err
	}
	functions := cacheUsesIn(p.Source, info)
	var ofReads, ofCalls []*cacheUse
	for _, f := range functions {
		if f.isRead {
			ofReads = append(ofReads, f.withCallees()...)
		}
	}
	for _, f := range functions {
		if f.isExported && !slices.Contains(ofReads, f) {
			ofCalls = append(ofCalls, f.withCallees()...)
		}
	}
	for _, read := range functions {
		if names := read.staleCaches(ofCalls); read.isRead && len(names) > 0 {
			const text = "%s: only reads such as %s assign the cache %s, so above 1 MiB they return old results: " +
				"let each method that changes the object empty the cache"
			warnings = append(warnings, fmt.Sprintf(text, p.Fset.Position(read.at), read.name, strings.Join(names, " and ")))
		}
	}
	return warnings, nil
}

// cacheUse describes what a function does with caches.
type cacheUse struct {
	name       string
	at         token.Pos
	isRead     bool
	isExported bool
	callees    []*cacheUse
	fills      []*types.Var // it surely assigns these caches
	changes    []*types.Var // it can change these, for example through a method or a pointer
}

// withCallees returns a function and all functions that it can reach. Unless f is a read itself, the
// search skips reads: a method that calls a read fills the cache, and does not reset it.
func (f *cacheUse) withCallees() []*cacheUse {
	all := []*cacheUse{f}
	for i := 0; i < len(all); i++ {
		for _, callee := range all[i].callees {
			isNew := !slices.Contains(all, callee)
			if isNew && (f.isRead || !callee.isRead) {
				all = append(all, callee)
			}
		}
	}
	return all
}

// staleCaches returns the names of the caches that a function fills, or nil if one of the calls changes any of them.
func (f *cacheUse) staleCaches(calls []*cacheUse) (names []string) {
	for _, g := range f.withCallees() {
		for _, field := range g.fills {
			if slices.ContainsFunc(calls, func(call *cacheUse) bool { return slices.Contains(call.changes, field) }) {
				return nil
			}
			if !slices.Contains(names, field.Name()) {
				names = append(names, field.Name())
			}
		}
	}
	return names
}

// cacheUsesIn describes all functions of a package, in the order of the source.
func cacheUsesIn(s *Source, info *types.Info) (functions []*cacheUse) {
	finder := cacheFinder{info: info, caches: cachesIn(info), byPosition: map[token.Pos]*cacheUse{}}
	bodies := map[*cacheUse]*ast.BlockStmt{}
	reads := s.Reads()
	for _, d := range newIndex(s).all {
		if fn := d.function(); fn != nil && fn.Body != nil {
			f := &cacheUse{name: d.title(), at: fn.Name.Pos(), isExported: fn.Name.IsExported(), isRead: slices.Contains(reads, d.title())}
			functions = append(functions, f)
			finder.byPosition[f.at], bodies[f] = f, fn.Body
		}
	}
	for _, f := range functions {
		for n := range ast.Preorder(bodies[f]) {
			finder.visit(f, n)
		}
	}
	return functions
}

// cachesIn returns the fields with the tag `farm:"-"` of all structs in a package.
func cachesIn(info *types.Info) map[*types.Var]bool {
	caches := map[*types.Var]bool{}
	for x, value := range info.Types {
		_, isLiteral := x.(*ast.StructType)
		s, isStruct := value.Type.(*types.Struct)
		for i := 0; isLiteral && isStruct && i < s.NumFields(); i++ {
			if reflect.StructTag(s.Tag(i)).Get("farm") == "-" {
				caches[s.Field(i)] = true
			}
		}
	}
	return caches
}

// cacheFinder fills the lists of a cacheUse.
type cacheFinder struct {
	info       *types.Info
	caches     map[*types.Var]bool
	byPosition map[token.Pos]*cacheUse // of its name
}

// fillingMethods are those with which the types of the packages sync and sync/atomic fill a cache.
var fillingMethods = []string{"Do", "Store", "LoadOrStore"}

func (c cacheFinder) visit(f *cacheUse, n ast.Node) {
	switch n := n.(type) {
	case *ast.Ident:
		if fn, isFunc := c.info.Uses[n].(*types.Func); isFunc && c.byPosition[fn.Pos()] != nil {
			f.callees = append(f.callees, c.byPosition[fn.Pos()])
		}
	case *ast.AssignStmt:
		for _, target := range n.Lhs {
			c.note(f, target, true)
		}
	case *ast.IncDecStmt:
		c.note(f, n.X, true)
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			c.note(f, n.X, false)
		}
	case *ast.CallExpr:
		if method, isMethod := n.Fun.(*ast.SelectorExpr); isMethod {
			c.note(f, method.X, slices.Contains(fillingMethods, method.Sel.Name))
		}
		if len(n.Args) > 0 && types.ExprString(n.Fun) != "len" { // such as clear and delete
			c.note(f, n.Args[0], false)
		}
	}
}

// note records the cache that contains the place which an expression names, if there is one.
func (c cacheFinder) note(f *cacheUse, x ast.Expr, isAssigned bool) {
	switch x := ast.Unparen(x).(type) {
	case *ast.StarExpr:
		c.note(f, x.X, isAssigned)
	case *ast.IndexExpr:
		c.note(f, x.X, isAssigned)
	case *ast.SelectorExpr:
		field, isField := c.info.Uses[x.Sel].(*types.Var)
		if !isField || !c.caches[field.Origin()] {
			c.note(f, x.X, isAssigned)
			return
		}
		f.changes = append(f.changes, field.Origin())
		if isAssigned {
			f.fills = append(f.fills, field.Origin())
		}
	}
}
