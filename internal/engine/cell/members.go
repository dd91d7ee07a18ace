package cell

import (
	"fmt"
	"go/types"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// Members lists the names that can follow "path." in a cell of env, sorted: the allowed members of
// an import, or the fields and methods of a variable or of one of its fields ("x.f"). It serves
// completion, so it returns nil if path is unknown.
func (c *Compiler) Members(env *Env, path string) []string {
	if p := c.importedPackage(env, path); p != nil {
		return c.importMembers(p)
	}
	obj := c.lookup(env, path)
	if obj == nil {
		return nil
	}
	_, isType := obj.(*types.TypeName)
	pkg, _ := env.Types() // lookup has called it successfully
	candidates := map[string]bool{}
	// After the name of a type, only its methods can follow.
	withFields := !isType
	collectMembers(obj.Type(), pkg, candidates, withFields, map[types.Type]bool{})
	var members []string
	for name := range candidates {
		// Ambiguous and hidden members cannot be selected.
		if m, _, _ := types.LookupFieldOrMethod(obj.Type(), true, pkg, name); m != nil && c.target.whyMemberForbidden(memberPath(m)) == "" {
			members = append(members, name)
		}
	}
	slices.Sort(members)
	return members
}

// Describe returns the declaration of path in a cell of env, such as "var x int". path can name a
// variable, constant, type, function, member of an import, field or method. The result is "" if
// path is unknown.
func (c *Compiler) Describe(env *Env, path string) string {
	if p := c.importedPackage(env, path); p != nil {
		return fmt.Sprintf("package %s %q", p.Name(), p.Path())
	}
	o := c.lookup(env, path)
	if o == nil {
		return ""
	}
	pkg, _ := env.Types()
	return types.ObjectString(o, func(p *types.Package) string {
		if p == pkg {
			return ""
		}
		return p.Name()
	})
}

// importedPackage returns the package that env imports under a name, or nil.
func (c *Compiler) importedPackage(env *Env, name string) *types.Package {
	path, ok := env.Imports[name]
	if !ok {
		return nil
	}
	p, err := c.importer.Import(path)
	if err != nil {
		return nil
	}
	return p
}

// lookup returns the object that a dotted path names, or nil.
func (c *Compiler) lookup(env *Env, path string) types.Object {
	pkg, err := env.Types()
	if err != nil {
		return nil
	}
	names := strings.Split(path, ".")
	first, selectors := names[0], names[1:]
	obj := pkg.Scope().Lookup(first)
	if imported := c.importedPackage(env, first); imported != nil && len(selectors) > 0 {
		if !slices.Contains(c.importMembers(imported), selectors[0]) {
			return nil
		}
		obj = imported.Scope().Lookup(selectors[0])
		selectors = selectors[1:]
	} else if obj == nil {
		obj = types.Universe.Lookup(path)
	}
	for _, name := range selectors {
		if obj == nil || obj.Type() == nil {
			return nil
		}
		obj, _, _ = types.LookupFieldOrMethod(obj.Type(), true, pkg, name)
	}
	return obj
}

// importMembers lists the members of a package that cells can use.
func (c *Compiler) importMembers(p *types.Package) []string {
	var out []string
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if o.Exported() && c.target.whyMemberForbidden(memberPath(o)) == "" && !c.target.lacks(p.Path(), name) {
			out = append(out, name)
		}
	}
	return out
}

// memberPath returns "path.F" or "path.T.M".
func memberPath(o types.Object) string {
	if o.Pkg() == nil {
		return o.Name()
	}
	return o.Pkg().Path() + "." + gosrc.MemberName(o)
}

// collectMembers adds the names of the fields and methods of t to names, including those of
// embedded fields.
func collectMembers(t types.Type, pkg *types.Package, names map[string]bool, withFields bool, seen map[types.Type]bool) {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		t = p.Elem()
	}
	if seen[t] {
		return
	}
	seen[t] = true
	add := func(o types.Object) {
		if o.Exported() || o.Pkg() == pkg {
			names[o.Name()] = true
		}
	}
	methods := types.NewMethodSet(types.NewPointer(t))
	if types.IsInterface(t) {
		methods = types.NewMethodSet(t)
	}
	for m := range methods.Methods() {
		add(m.Obj())
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok || !withFields {
		return
	}
	for f := range s.Fields() {
		add(f)
		if f.Embedded() {
			collectMembers(f.Type(), pkg, names, withFields, seen)
		}
	}
}

// DeclaredNames lists the names of all declarations except methods.
func (e *Env) DeclaredNames() []string {
	var out []string
	for name := range e.byName {
		if !strings.Contains(name, ".") && name != "_" {
			out = append(out, name)
		}
	}
	return out
}
