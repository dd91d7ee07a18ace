package gosrc

import (
	"fmt"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// CheckWritable returns an error if the source of a type cannot be written at package level of
// self.
func CheckWritable(t types.Type, self *types.Package) error {
	return checkWritable(t, self, map[types.Type]bool{})
}

func checkWritable(t types.Type, self *types.Package, seen map[types.Type]bool) error {
	if seen[t] {
		return nil
	}
	seen[t] = true
	each := func(ts ...types.Type) error {
		for _, t := range ts {
			if err := checkWritable(t, self, seen); err != nil {
				return err
			}
		}
		return nil
	}
	switch t := t.(type) {
	case *types.Alias:
		return each(types.Unalias(t))
	case *types.Named:
		o := t.Obj()
		if o.Pkg() != nil && o.Parent() != o.Pkg().Scope() {
			return fmt.Errorf("its type %s is declared inside a function: declare it at top level", o.Name())
		}
		if o.Pkg() != nil && o.Pkg() != self && !IsImportedNamespace(o.Pkg()) && !o.Exported() {
			return fmt.Errorf("its type %s is not exported by its package: convert the value to another type", t)
		}
		return each(slices.Collect(t.TypeArgs().Types())...)
	case *types.Pointer:
		return each(t.Elem())
	case *types.Slice:
		return each(t.Elem())
	case *types.Array:
		return each(t.Elem())
	case *types.Chan:
		return each(t.Elem())
	case *types.Map:
		return each(t.Key(), t.Elem())
	case *types.Signature:
		return each(t.Params(), t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			if err := each(v.Type()); err != nil {
				return err
			}
		}
	case *types.Struct:
		for f := range t.Fields() {
			if !f.Exported() && f.Pkg() != self && !IsImportedNamespace(f.Pkg()) {
				return fmt.Errorf("its type has the unexported field %s of another package", f.Name())
			}
			if err := each(f.Type()); err != nil {
				return err
			}
		}
	case *types.Interface:
		for m := range t.ExplicitMethods() {
			if err := each(m.Type()); err != nil {
				return err
			}
		}
	}
	return nil
}

// TypeWriter writes types as Go source. It omits parameter names, because a parameter may have the
// name of a variable or type. The callbacks write named types and type parameters.
type TypeWriter struct {
	strings.Builder
	Named func(w *TypeWriter, t *types.Named)
	Param func(w *TypeWriter, t *types.TypeParam)
	Bad   func(t types.Type) // called for a type that cannot be written
}

// TypeString returns the source of a type. pkg returns the name of a package, or "" to omit it.
func TypeString(t types.Type, pkg func(*types.Package) string) string {
	w := &TypeWriter{
		Param: func(w *TypeWriter, t *types.TypeParam) { w.WriteString(t.Obj().Name()) },
		Bad:   func(types.Type) {},
	}
	w.Named = func(w *TypeWriter, t *types.Named) {
		o := t.Obj()
		if o.Pkg() != nil {
			if n := pkg(o.Pkg()); n != "" {
				w.WriteString(n + ".")
			}
		}
		w.WriteString(o.Name())
		for i := range t.TypeArgs().Len() {
			w.WriteString([]string{"[", ", "}[min(i, 1)]) // "[" before the first argument
			w.WriteType(t.TypeArgs().At(i))
		}
		if t.TypeArgs().Len() > 0 {
			w.WriteByte(']')
		}
	}
	w.WriteType(t)
	return w.String()
}

// WriteType writes the source of t.
func (b *TypeWriter) WriteType(t types.Type) {
	switch t := t.(type) {
	case *types.Basic:
		b.WriteString(types.Default(t).(*types.Basic).Name())
	case *types.Alias:
		b.WriteType(types.Unalias(t))
	case *types.TypeParam:
		b.Param(b, t)
	case *types.Named:
		b.Named(b, t)
	case *types.Pointer:
		b.WriteByte('*')
		b.WriteType(t.Elem())
	case *types.Slice:
		b.WriteString("[]")
		b.WriteType(t.Elem())
	case *types.Array:
		fmt.Fprintf(b, "[%d]", t.Len())
		b.WriteType(t.Elem())
	case *types.Map:
		b.WriteString("map[")
		b.WriteType(t.Key())
		b.WriteByte(']')
		b.WriteType(t.Elem())
	case *types.Chan:
		b.WriteString([]string{"chan ", "chan<- ", "<-chan "}[t.Dir()])
		b.WriteByte('(')
		b.WriteType(t.Elem())
		b.WriteByte(')')
	case *types.Signature:
		b.WriteString("func")
		b.writeSignature(t)
	case *types.Struct:
		b.writeStruct(t)
	case *types.Interface:
		b.writeInterface(t)
	default:
		b.Bad(t)
		b.WriteString("int") // a placeholder; Bad has reported the type
	}
}

func (b *TypeWriter) writeSignature(t *types.Signature) {
	b.WriteByte('(')
	for i := range t.Params().Len() {
		if i > 0 {
			b.WriteString(", ")
		}
		pt := t.Params().At(i).Type()
		if t.Variadic() && i == t.Params().Len()-1 {
			b.WriteString("...")
			pt = pt.(*types.Slice).Elem()
		}
		b.WriteType(pt)
	}
	b.WriteString(")")
	if t.Results().Len() == 0 {
		return
	}
	b.WriteString(" (")
	for i := range t.Results().Len() {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteType(t.Results().At(i).Type())
	}
	b.WriteByte(')')
}

func (b *TypeWriter) writeStruct(t *types.Struct) {
	b.WriteString("struct{")
	for i := range t.NumFields() {
		if i > 0 {
			b.WriteString("; ")
		}
		f := t.Field(i)
		if !f.Embedded() {
			b.WriteString(f.Name() + " ")
		}
		b.WriteType(f.Type())
		if t.Tag(i) != "" {
			b.WriteString(" " + strconv.Quote(t.Tag(i)))
		}
	}
	b.WriteByte('}')
}

func (b *TypeWriter) writeInterface(t *types.Interface) {
	if t.NumExplicitMethods() == 0 && t.NumEmbeddeds() == 0 {
		b.WriteString("any")
		return
	}
	b.WriteString("interface{")
	for i := range t.NumExplicitMethods() {
		if i > 0 {
			b.WriteString("; ")
		}
		f := t.ExplicitMethod(i)
		b.WriteString(f.Name())
		b.writeSignature(f.Signature())
	}
	for i := range t.NumEmbeddeds() {
		if i > 0 || t.NumExplicitMethods() > 0 {
			b.WriteString("; ")
		}
		b.WriteType(t.EmbeddedType(i))
	}
	b.WriteByte('}')
}
