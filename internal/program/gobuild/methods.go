package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// findMethods returns the sorted methods that tasks can call, such as Shard.Assign. It also returns
// the types that can be in the interfaces of a receiver: structs, and types with methods. That
// excludes constraints, which the generated code could not use as the types of values.
func (s *Source) findMethods() (methods, types []string) {
	idx := newIndex(s)
	for _, d := range idx.all {
		if !d.is(token.TYPE) {
			continue
		}
		spec := d.node.(*ast.GenDecl).Specs[0].(*ast.TypeSpec)
		name := spec.Name.Name
		if spec.TypeParams != nil || spec.Assign.IsValid() || name == "_" {
			continue
		}
		_, isStruct := spec.Type.(*ast.StructType)
		if isStruct || len(idx.methods[name]) > 0 {
			types = append(types, name)
		}
		for _, m := range idx.methods[name] {
			if isStruct && token.IsExported(m.names[0]) && !m.isGenericMethod() {
				methods = append(methods, m.title())
			}
		}
	}
	slices.Sort(methods)
	return methods, types
}

// Methods returns the sorted methods that tasks can call.
func (s *Source) Methods() []string {
	methods, _ := s.findMethods()
	return methods
}

// isGenericMethod reports whether a method has type parameters of its own.
func (d *decl) isGenericMethod() bool { return d.function().Type.TypeParams != nil }

// appendMethods appends the statements that register the methods, the types from findMethods and
// the package-level variables. It appends nothing for a package without methods. The argument farm
// is the local name of the runtime.
func (s *Source) appendMethods(code []byte, farm string, linked linkedTypes) []byte {
	methods, types := s.findMethods()
	if len(methods) == 0 {
		return code
	}
	for _, name := range methods {
		receiver, method, _ := strings.Cut(name, ".")
		code = fmt.Appendf(code, "\t%s.InternalRegisterMethod(%q, (*%s).%s)\n", farm, name, receiver, method)
	}
	// The build with usedTypes never runs, and only shows which types the linker drops. Registering
	// a type would keep the linker from dropping it.
	if linked == usedTypes {
		types = nil
	}
	for _, name := range types {
		code = fmt.Appendf(code, "\t%s.InternalRegisterType([]*%s{})\n", farm, name)
	}
	return s.appendVariables(code, farm, "")
}

// appendVariables appends the statements that register the package-level variables, with a prefix
// before their names.
func (s *Source) appendVariables(code []byte, farm, prefix string) []byte {
	for _, d := range newIndex(s).all {
		for _, name := range d.names {
			if d.is(token.VAR) && name != "_" {
				code = fmt.Appendf(code, "\t%s.InternalRegisterVariable(%q, &%s)\n", farm, prefix+name, name)
			}
		}
	}
	return code
}

// addFilesForFields adds the generated files that a program with methods needs to store its fields:
// they register the package-level variables of the user's imported packages, and make the linker
// keep the user's types.
func (p *Package) addFilesForFields(ctx context.Context, s *Source, arch string, linked linkedTypes, files map[string][]byte) (err error) {
	if len(s.Methods()) == 0 {
		return nil
	}
	var imports []*Source
	if !s.onlyComputes() { // otherwise the package imports only the standard library
		if imports, err = p.ownImports(ctx, arch, s); err != nil {
			return err
		}
	}
	p.builtImports.CompareAndSwap(nil, &imports)
	p.addVariablesOfImports(imports, files)
	if linked == usedTypes {
		return nil
	}
	return p.addLinkedTypes(ctx, append(imports, s), files)
}

// ownImports returns the packages of the user's modules that a package imports, also indirectly.
func (p *Package) ownImports(ctx context.Context, arch string, s *Source) (imports []*Source, err error) {
	list, err := p.list(ctx, arch, nil, "-deps", ".")
	if err != nil {
		return nil, p.compileError(err)
	}
	for _, l := range list {
		if l.Module == nil || !l.Module.Main || l.ImportPath == s.Path {
			continue
		}
		imported, err := p.parse(l)
		if err != nil {
			return nil, err
		}
		imports = append(imports, imported)
	}
	return imports, nil
}

// addVariablesOfImports adds a file that registers the variables to each package, so that the
// runtime notices their pointers in fields.
func (p *Package) addVariablesOfImports(imports []*Source, files map[string][]byte) {
	for _, imported := range imports {
		farm := imported.runtimeName()
		statements := imported.appendVariables(nil, farm, imported.Name+".")
		if len(statements) == 0 {
			continue
		}
		name := unusedName(imported.listed.Dir, stemAfter(slices.Max(imported.listed.GoFiles)), "farm.go")
		if imported.embedPatternFor(name) != "" { // the file would change the embedded data
			continue
		}
		const format = "package %s\n\nimport %s %q\n\nfunc init() {\n%s}\n"
		files[filepath.Join(imported.listed.Dir, name)] = fmt.Appendf(nil, format, imported.Name, farm, p.runtimePath, statements)
	}
}

// CheckMethod returns an error unless a task with a namespace can call the method with this name.
func (p *Package) CheckMethod(name string) error {
	p.methodsOnce.Do(func() { p.methods = p.Methods() })
	switch {
	case slices.Contains(p.methods, name):
		return nil
	case len(p.methods) == 0:
		return fmt.Errorf("%s has no method %s that a task can call: declare an exported method of a struct without type parameters", p.Dir, name)
	}
	return fmt.Errorf("%s has no method %s that a task can call; %s", p.Dir, name, suggest(p.methods, name))
}

// CheckMethods returns an error unless the package has a method that a task can call.
func (p *Package) CheckMethods() error {
	if len(p.Methods()) == 0 {
		return fmt.Errorf("%s has no method that a task can call: declare an exported method of a struct without type parameters", p.Dir)
	}
	return nil
}
