package lower

import (
	"fmt"
	"go/token"
	"go/types"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// For a value in an interface, yaegi takes the first promoted method that it finds, even if another
// one hides it. It looks for a method of an embedded standard type in the wrong field. This file
// declares a forwarder for such a method: a method of the outer type that calls the promoted one.
// Where that is impossible, it refuses the conversion to an interface.

// forwarders returns the source of the forwarders for the type with the given name.
func (l *lowerer) forwarders(name string) string {
	o, ok := l.pkg.Scope().Lookup(name).(*types.TypeName)
	if !ok || o.IsAlias() {
		return ""
	}
	var b strings.Builder
	for m := range types.NewMethodSet(types.NewPointer(o.Type())).Methods() {
		if !l.isForwarded(o.Type(), m) {
			continue
		}
		receiver := name
		// Only the pointer type has the method.
		if types.NewMethodSet(o.Type()).Lookup(m.Obj().Pkg(), m.Obj().Name()) == nil {
			receiver = "*" + name
		}
		sig := m.Obj().(*types.Func).Signature()
		params, args := l.paramList(sig)
		results := l.resultList(sig)
		call := fmt.Sprintf("__r.%s%s(%s)", embeddedPath(o.Type(), m), m.Obj().Name(), args)
		fmt.Fprintf(&b, "\nfunc (__r %s) %s(%s) %s { %s }", receiver, m.Obj().Name(), params, results, returning(sig, call))
	}
	return b.String()
}

// returning returns statements that make a call and return its results.
func returning(sig *types.Signature, call string) string {
	var names []string
	for i := range sig.Results().Len() {
		names = append(names, fmt.Sprintf("__v%d", i))
	}
	if names == nil {
		return call
	}
	return fmt.Sprintf("%[1]s := %[2]s; return %[1]s", strings.Join(names, ", "), call)
}

// embeddedPath returns the names of the fields that lead to a promoted method, each with a dot.
func embeddedPath(t types.Type, m *types.Selection) (path string) {
	// Index has the embedded fields on the way, and last the method itself.
	for _, i := range m.Index()[:len(m.Index())-1] {
		f := structOf(t).Field(i)
		if !f.Exported() && f.Pkg().Path() != "main" {
			break
		}
		path, t = path+f.Name()+".", f.Type()
	}
	return path
}

// canWritePath reports whether yaegi accepts the fields that lead to a promoted member. It takes a
// field for ambiguous if a deeper member has its name.
func canWritePath(t types.Type, m *types.Selection) bool {
	for _, i := range m.Index()[:len(m.Index())-1] {
		f := structOf(t).Field(i)
		if hidesMember(t, f.Name()) {
			return false
		}
		t = f.Type()
	}
	return true
}

// structOf returns the struct that t is or points to.
func structOf(t types.Type) *types.Struct {
	return withoutPointer(t).Underlying().(*types.Struct)
}

func withoutPointer(t types.Type) types.Type {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return types.Unalias(p.Elem())
	}
	return types.Unalias(t)
}

// isForwarded reports whether forwarders declares the method m for t, or for the type that t points
// to. A method of a standard type must mention no package except io, because yaegi may lack it.
func (l *lowerer) isForwarded(t types.Type, m *types.Selection) bool {
	n, ok := withoutPointer(t).(*types.Named)
	// A local type can declare no methods. A method with one index is not promoted.
	if !ok || n.Obj().Parent() != l.pkg.Scope() || len(m.Index()) < 2 || !canWritePath(t, m) {
		return false
	}
	f := m.Obj().(*types.Func)
	if f.Pkg() == l.pkg {
		return hidesMember(n, f.Name())
	}
	mentionsPackage := false
	gosrc.TypeString(m.Type(), func(p *types.Package) string {
		mentionsPackage = mentionsPackage || p.Path() != "io"
		return ""
	})
	isAllowed := f.Pkg() == nil || WhyForbidden(f.Pkg().Path()+"."+gosrc.MemberName(f)) == ""
	return f.Exported() && isAllowed && !mentionsPackage
}

// missedMethod returns a method of an interface that yaegi would not find for a value of type t, or
// "".
func (l *lowerer) missedMethod(t, iface types.Type) string {
	if !l.needsTag(t) {
		return ""
	}
	methods := types.NewMethodSet(t)
	for wanted := range iface.Underlying().(*types.Interface).Methods() {
		m := methods.Lookup(wanted.Pkg(), wanted.Name())
		if m == nil || len(m.Index()) < 2 || l.isForwarded(t, m) {
			continue
		}
		if l.findsHidden(t, m) || (l.isStandardInterface(iface) && l.missesField(t, m)) {
			return wanted.Name()
		}
	}
	return ""
}

// findsHidden reports whether yaegi would take a method of an earlier field for the promoted method
// m.
func (l *lowerer) findsHidden(t types.Type, m *types.Selection) bool {
	for _, i := range m.Index()[:len(m.Index())-1] {
		s := structOf(t)
		for j := range i {
			o, _, _ := types.LookupFieldOrMethod(s.Field(j).Type(), true, l.pkg, m.Obj().Name())
			if f, ok := o.(*types.Func); ok && s.Field(j).Embedded() && f.Pkg() == l.pkg {
				return true
			}
		}
		t = s.Field(i).Type()
	}
	return false
}

// missesField reports whether yaegi would look for a method of a standard type in the last field of
// a struct, while it belongs to another one.
func (l *lowerer) missesField(t types.Type, m *types.Selection) bool {
	_, isPointer := t.Underlying().(*types.Pointer)
	return m.Obj().Pkg() != l.pkg && !isPointer && m.Index()[0] != structOf(t).NumFields()-1
}

// refuseMissedMethod refuses the conversion of a value to an interface if yaegi would not find a
// method.
func (l *lowerer) refuseMissedMethod(pos token.Pos, t, iface types.Type) {
	if name := l.missedMethod(t, iface); name != "" {
		l.refuse(pos, "the promoted method "+name+" of this struct in an interface",
			"the engine yaegi does not find it: declare the type and the method at top level, or use --engine vm")
	}
}
