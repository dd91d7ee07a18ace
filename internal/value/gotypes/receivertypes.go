package gotypes

import (
	"reflect"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/schema"
)

// A cell may already have declared an interface or a generic type of the program, with its methods.
// The namespace keeps such a declaration if the program's values fit it. This file describes these
// types of a receiver for that decision.

// findInstances returns the instances of the program's own generic types among the declared types.
func (r *Receiver) findInstances() (list []schema.Instance) {
	for _, d := range r.types.decls {
		p := r.types.declared[d.Name]
		pkg, name := codec.StoredName(p.Type)
		isInstance := pkg == codec.DeclaredPath && strings.Contains(name, "[")
		// A space or a parenthesis belongs to a type argument such as struct {}, which cells spell
		// in another way.
		isPlain := !strings.ContainsAny(name, " (") && p.Kind != codec.Interface && !hasOwnJSON(p)
		if isInstance && isPlain {
			list = append(list, schema.Instance{Name: d.Name, Stored: name})
		}
	}
	return list
}

// findInterfaces returns the interfaces with methods among the declared types.
func (r *Receiver) findInterfaces() (list []schema.Interface) {
	for _, d := range r.types.decls {
		rt := r.types.declared[d.Name].Type
		if rt.Kind() != reflect.Interface || rt.NumMethod() == 0 {
			continue
		}
		iface := schema.Interface{Name: d.Name, Holds: r.findImplementations(rt)}
		for i := range rt.NumMethod() {
			iface.Methods = append(iface.Methods, rt.Method(i).Name)
		}
		list = append(list, iface)
	}
	return list
}

// findImplementations returns the names of the declared types that implement an interface. A name
// begins with "*" if only the pointer does.
func (r *Receiver) findImplementations(iface reflect.Type) (names []string) {
	for _, d := range r.types.decls {
		switch p := r.types.declared[d.Name]; {
		case p == r.plan, p.Kind == codec.Interface:
			continue // the receiver and other interfaces are not listed
		case p.Type.Implements(iface):
			names = append(names, d.Name)
		case reflect.PointerTo(p.Type).Implements(iface):
			names = append(names, "*"+d.Name)
		}
	}
	return names
}
