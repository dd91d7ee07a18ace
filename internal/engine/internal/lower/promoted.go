package lower

import (
	"fmt"
	"go/token"
	"go/types"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// For a value in an interface, yaegi takes the first promoted method that it finds, even if another
// one hides it. It also looks for a method of an embedded standard type in the wrong field. This
// file declares a forwarder for such a method: a method of the outer type that calls the promoted
// one. Where that is impossible, it refuses the conversion to an interface.

// forwarders returns the source of the forwarders for the type with the given name.
func (l *lowerer) forwarders(name string) string {
	obj, ok := l.pkg.Scope().Lookup(name).(*types.TypeName)
	if !ok || obj.IsAlias() {
		return ""
	}
	var b strings.Builder
	for method := range types.NewMethodSet(types.NewPointer(obj.Type())).Methods() {
		if !l.isForwarded(obj.Type(), method) {
			continue
		}
		receiver := name
		// Only the pointer type has the method.
		if types.NewMethodSet(obj.Type()).Lookup(method.Obj().Pkg(), method.Obj().Name()) == nil {
			receiver = "*" + name
		}
		sig := method.Obj().(*types.Func).Signature()
		params, args := l.paramList(sig)
		results := l.resultList(sig)
		call := fmt.Sprintf("__r.%s%s(%s)", embeddedPath(obj.Type(), method), method.Obj().Name(), args)
		fmt.Fprintf(&b, "\nfunc (__r %s) %s(%s) %s { %s }", receiver, method.Obj().Name(), params, results, returnResultsSource(sig, call))
	}
	return b.String()
}

// returnResultsSource returns statements that make a call and return its results.
func returnResultsSource(sig *types.Signature, call string) string {
	var names []string
	for i := range sig.Results().Len() {
		names = append(names, fmt.Sprintf("__v%d", i))
	}
	if names == nil {
		return call
	}
	return fmt.Sprintf("%[1]s := %[2]s; return %[1]s", strings.Join(names, ", "), call)
}

// embeddedIndexes returns the indexes of the embedded fields that lead to a selected field or
// method.
func embeddedIndexes(sel *types.Selection) []int { return sel.Index()[:len(sel.Index())-1] }

// isPromoted reports whether a selected field or method belongs to an embedded field.
func isPromoted(sel *types.Selection) bool { return len(sel.Index()) > 1 }

// embeddedPath returns the names of the fields that lead to a promoted method, each with a dot.
func embeddedPath(t types.Type, method *types.Selection) (path string) {
	for _, i := range embeddedIndexes(method) {
		f := structOf(t).Field(i)
		if !f.Exported() && f.Pkg().Path() != "main" { // the cell cannot name this field
			break
		}
		path += f.Name() + "."
		t = f.Type()
	}
	return path
}

// canWritePath reports whether yaegi accepts the fields that lead to a promoted member. It takes a
// field for ambiguous if a deeper member has its name.
func canWritePath(t types.Type, method *types.Selection) bool {
	for _, i := range embeddedIndexes(method) {
		f := structOf(t).Field(i)
		if hasDuplicateMember(t, f.Name()) {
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

// withoutPointer returns the type that t points to, or t if it is no pointer.
func withoutPointer(t types.Type) types.Type {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return types.Unalias(p.Elem())
	}
	return types.Unalias(t)
}

// isForwarded reports whether forwarders declares a promoted method for t, or for the type that t
// points to. A method of a standard type must mention no package except io, because yaegi may lack
// the other packages.
func (l *lowerer) isForwarded(t types.Type, method *types.Selection) bool {
	n, ok := withoutPointer(t).(*types.Named)
	// A local type can declare no methods.
	if !ok || n.Obj().Parent() != l.pkg.Scope() || !isPromoted(method) || !canWritePath(t, method) {
		return false
	}
	f := method.Obj().(*types.Func)
	if f.Pkg() == l.pkg {
		return hasDuplicateMember(n, f.Name())
	}
	// Writing the signature visits each package that it mentions.
	mentionsPackage := false
	gosrc.TypeString(method.Type(), func(p *types.Package) string {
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
		method := methods.Lookup(wanted.Pkg(), wanted.Name())
		if method == nil || !isPromoted(method) || l.isForwarded(t, method) {
			continue
		}
		if l.findsHidden(t, method) || (l.isStandardInterface(iface) && l.missesField(t, method)) {
			return wanted.Name()
		}
	}
	return ""
}

// findsHidden reports whether yaegi would find a hidden method of the same name in an earlier
// field, in place of the promoted method.
func (l *lowerer) findsHidden(t types.Type, method *types.Selection) bool {
	for _, i := range embeddedIndexes(method) {
		s := structOf(t)
		for j := range i { // the fields before the embedded field on the path
			o, _, _ := types.LookupFieldOrMethod(s.Field(j).Type(), true, l.pkg, method.Obj().Name())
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
func (l *lowerer) missesField(t types.Type, method *types.Selection) bool {
	_, isPointer := t.Underlying().(*types.Pointer)
	return method.Obj().Pkg() != l.pkg && !isPointer && method.Index()[0] != structOf(t).NumFields()-1
}

// refuseMissedMethod refuses the conversion of a value to an interface if yaegi would not find a
// method.
func (l *lowerer) refuseMissedMethod(pos token.Pos, t, iface types.Type) {
	if name := l.missedMethod(t, iface); name != "" {
		l.refuse(pos, "the promoted method "+name+" of this struct in an interface",
			"the engine yaegi does not find it: declare the type and the method at top level, or use --engine vm")
	}
}
