package assist

import (
	"cmp"
	"go/types"
	"slices"

	"farm/internal/engine/cell"
	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/namespace"
	"farm/internal/work/nsimport"
	"farm/internal/work/taskopts"
)

// library has the packages that the cells of one engine can import. It asks the compiler of cells,
// so it follows the same rules.
type library struct {
	compiler *cell.Compiler
	paths    []string                 // sorted
	loaded   map[string]*cell.Env     // by path; each is an environment that imports only that package
	allowed  map[memberOwner][]string // cached names of the members that cells may use
}

// importAlias is the local name under which a library imports each package.
const importAlias = "p"

// library returns the library for the engine of the namespace. The caller holds a.mu.
func (a *Assistant) library() *library {
	engine := cmp.Or(namespace.ParseEngine(a.lastInfo.Engine), taskopts.ConfiguredEngine(), namespace.DefaultEngine)
	if a.libraries[engine] == nil {
		a.libraries[engine] = newLibrary(namespace.Target(engine))
	}
	return a.libraries[engine]
}

func newLibrary(target cell.Target) *library {
	paths := append([]string{"farm"}, packages.Allowed...)
	for _, p := range cell.HostPackages() {
		paths = append(paths, p.Path())
	}
	if target != cell.VM {
		paths = slices.DeleteFunc(paths, func(path string) bool { return slices.Contains(packages.VMOnly, path) })
	} else {
		paths = append(paths, nsimport.Library)
		if typeinfo.HasGonum() {
			paths = append(paths, packages.Gonum...)
		}
	}
	paths = append(paths, "unsafe")
	slices.Sort(paths)
	return &library{
		compiler: cell.NewCompilerFor(target),
		paths:    slices.Compact(paths),
		loaded:   map[string]*cell.Env{},
		allowed:  map[memberOwner][]string{},
	}
}

// Import returns a package that cells can import. The compiler hands out types only for a
// namespace, so Import creates the environment of a namespace that has nothing but this import.
func (l *library) Import(path string) (*types.Package, error) {
	if _, ok := slices.BinarySearch(l.paths, path); !ok {
		return nil, typeinfo.ErrNotAllowed
	}
	if l.loaded[path] == nil {
		env, err := l.compiler.Env(map[string]string{importAlias: path}, nil, nil)
		if err != nil {
			return nil, err
		}
		l.loaded[path] = env
	}
	namespacePkg, err := l.loaded[path].Types()
	if err != nil {
		return nil, err
	}
	return namespacePkg.Imports()[0], nil
}

// allows reports whether cells may use a member of a package, or a method.
func (l *library) allows(obj types.Object) bool {
	if obj.Pkg() == nil || obj.Pkg().Path() == mainPath { // predeclared, or declared by a cell
		return true
	}
	if !obj.Exported() {
		return false
	}
	// The compiler lists the allowed members of a package ("p") or of one of its types ("p.T").
	var owner types.Object // the type of a method
	selector := importAlias
	if named := receiverOf(obj); named != nil && named.Obj().Exported() {
		owner = named.Obj()
		selector = importAlias + "." + owner.Name()
	} else if obj.Parent() != obj.Pkg().Scope() { // a field, or a method of an unexported type
		return true
	}
	if _, err := l.Import(obj.Pkg().Path()); err != nil { // cells can get a type without importing its package
		return true
	}
	key := memberOwner{pkg: obj.Pkg(), typeName: owner}
	if _, known := l.allowed[key]; !known {
		l.allowed[key] = l.compiler.Members(l.loaded[obj.Pkg().Path()], selector)
	}
	return slices.Contains(l.allowed[key], obj.Name())
}

// memberOwner is a package, or one of its types.
type memberOwner struct {
	pkg      *types.Package
	typeName types.Object // nil for the package itself
}

// receiverOf returns the type that declares a method, and nil for other objects.
func receiverOf(o types.Object) *types.Named {
	f, ok := o.(*types.Func)
	if !ok || f.Signature().Recv() == nil {
		return nil
	}
	named, _ := types.Unalias(pointee(f.Signature().Recv().Type())).(*types.Named)
	return named
}

// pointee returns the type to which t points, or t.
func pointee(t types.Type) types.Type {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return p.Elem()
	}
	return t
}
