package namespace

import (
	"fmt"
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"sync"

	"farm/internal/engine/cell"
	"farm/internal/value/schema"
)

// In a namespace, a program declares its interfaces as any, and Series[float32] as a plain type
// Series_float32, because a namespace lacks the code of their methods. But a cell may have declared
// these types with methods of its own. Bind then keeps the cell's declarations, if the compiler
// confirms that the values of the program fit them.

// maxKeepable is the number of types that Bind tries to keep. Each one can cost a compilation.
const maxKeepable = 32

// keepable is a type of a program that a cell has declared as an interface or as a generic type.
type keepable struct {
	decl         schema.Decl
	implementers []string // for an interface: the program's types that implement it, or else their pointers
	instance     string   // for a generic type: the instance as a cell spells it, such as Series[float32]
}

// findKeepable returns the types of a program that may fit the declarations of a namespace.
func findKeepable(scope *typeScope, receiver schema.Receiver) (list []keepable) {
	for _, decl := range receiver.Types {
		i := slices.IndexFunc(receiver.Interfaces, func(iface schema.Interface) bool { return iface.Name == decl.Name })
		if i >= 0 {
			// The compiler checks only the program's own types (see addFitChecks). But the
			// interface can also hold a type of a library, which is only known to have the methods
			// of the program's interface. So the namespace's interface must demand no others.
			methods, known := scope.methodsOf(decl.Name, map[string]bool{})
			isLacking := func(method string) bool { return !slices.Contains(receiver.Interfaces[i].Methods, method) }
			if known && len(methods) > 0 && !slices.ContainsFunc(methods, isLacking) {
				list = append(list, keepable{decl: decl, implementers: receiver.Interfaces[i].Holds})
			}
		}
		// The program stores a kept instance under its name in a cell. Only the vm runs generic
		// types as such: for yaegi, each instance is rewritten to a plain type with another name.
		if instance := scope.instanceFor(receiver, decl.Name); instance != "" && scope.engine == EngineVM {
			list = append(list, keepable{decl: decl, instance: instance})
		}
	}
	return list[:min(len(list), maxKeepable)]
}

// methodsOfCommonInterfaces has the only method of each library interface that methodsOf knows.
var methodsOfCommonInterfaces = map[string]string{"error": "Error", "fmt.Stringer": "String"}

// methodsOf returns the names of the methods of an interface. known is false for other types, and
// if the syntax does not show the methods.
func (s *typeScope) methodsOf(name string, seen map[string]bool) (methods []string, known bool) {
	if method := methodsOfCommonInterfaces[name]; method != "" {
		return []string{method}, true
	}
	if seen[name] {
		return nil, true
	}
	seen[name] = true
	spec := s.typeSpec(name)
	if spec == nil || isAliasOrGeneric(spec) {
		return nil, false
	}
	iface, isInterface := spec.Type.(*ast.InterfaceType)
	if !isInterface {
		return nil, false
	}
	for _, f := range iface.Methods.List {
		if f.Names != nil {
			methods = append(methods, f.Names[0].Name)
			continue
		}
		embedded, known := s.methodsOf(types.ExprString(f.Type), seen)
		if !known {
			return nil, false
		}
		methods = append(methods, embedded...)
	}
	return methods, true
}

// typeSpec returns the declaration of a type, or nil.
func (s *typeScope) typeSpec(name string) *ast.TypeSpec {
	d := s.find(name)
	if d == nil || d.Kind != cell.KindType {
		return nil
	}
	spec, _ := parseTypeSpec(d.Source, name) // nil after an error, which the compiler reports
	return spec
}

// instanceFor returns the spelling of a program's type in a cell, if it is an instance of a generic
// type of the namespace. It returns "" if an earlier Bind has declared the plain type in place of
// the instance, because stored values then have the name of the plain type.
func (s *typeScope) instanceFor(receiver schema.Receiver, name string) string {
	i := slices.IndexFunc(receiver.Instances, func(instance schema.Instance) bool { return instance.Name == name })
	if i < 0 || s.find(name) != nil {
		return ""
	}
	generic, _, _ := strings.Cut(receiver.Instances[i].Stored, "[")
	if spec := s.typeSpec(generic); spec == nil || spec.TypeParams == nil || spec.Assign.IsValid() {
		return ""
	}
	return ownQualifier().ReplaceAllString(receiver.Instances[i].Stored, "$1")
}

// ownQualifier matches the package before a type argument that the namespace declares. An example
// is the "main." in Series[main.Point].
var ownQualifier = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`([][,*])main\.`)
})

// recordKept records the declarations that stay. For each interface and generic type that does not
// stay, it adds a notice for the user to b.Replaced.
func (b *binder) recordKept(receiver schema.Receiver, kept []keepable) {
	b.kept, b.spellings = map[string]bool{}, map[string]string{}
	for _, k := range kept {
		b.kept[k.decl.Name] = true
		if k.instance != "" {
			b.spellings[k.decl.Name] = k.instance
			b.Instances = append(b.Instances, k.decl.Name)
		}
	}
	for _, d := range receiver.Types {
		if sentence := b.describeReplacement(receiver, d); sentence != "" && !b.kept[d.Name] {
			b.Replaced = append(b.Replaced, sentence)
		}
	}
}

// describeReplacement returns the notice for a type of the program whose declaration would take
// methods away from cells. For other types it returns "".
func (b *binder) describeReplacement(receiver schema.Receiver, d schema.Decl) string {
	if instance := b.scope.instanceFor(receiver, d.Name); instance != "" {
		const text = "the fields of %s get the type %s, which has no methods, because the namespace's %s cannot hold the values of the program; " +
			"cells can declare methods for %[2]s"
		return fmt.Sprintf(text, receiver.Name, d.Name, instance)
	}
	spec := b.scope.typeSpec(d.Name)
	if spec == nil || d.Type != "any" {
		return ""
	}
	if iface, isInterface := spec.Type.(*ast.InterfaceType); !isInterface || len(iface.Methods.List) == 0 {
		return ""
	}
	const text = "%s turns the interface %s into any, because its values may lack the methods that the namespace demands; " +
		"cells can still call a method after a type assertion, such as x.(interface{ … })"
	return fmt.Sprintf(text, receiver.Name, d.Name)
}

// identifier matches a name in a type.
var identifier = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`[\pL_][\pL\pN_]*`)
})

// respell gives the kept instances in some source their spelling in a cell.
func (b *binder) respell(source string) string {
	if len(b.spellings) == 0 {
		return source
	}
	return identifier().ReplaceAllStringFunc(source, func(name string) string {
		if instance := b.spellings[name]; instance != "" {
			return instance
		}
		return name
	})
}

// addFitChecks adds statements that compile only if the values of the program fit a kept
// declaration.
func (b *binder) addFitChecks(k keepable) error {
	const assignment = "_ = func(v %s) %s { return v }"
	for _, held := range k.implementers {
		b.cellLines = append(b.cellLines, fmt.Sprintf(assignment, b.respell(held), k.decl.Name))
	}
	if k.instance == "" {
		return nil
	}
	underlying, _, err := b.parseType(k.decl)
	b.cellLines = append(b.cellLines, fmt.Sprintf(assignment, k.instance, underlying))
	return err
}
