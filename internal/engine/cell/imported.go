package cell

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/work/nsimport"
)

// An imported namespace is another namespace whose variables and declarations a cell uses through
// an import. For the type checker it is a second package with the path "main". So its types differ
// from the cell's types, but their unexported fields are accessible.

// ImportedNamespace describes a namespace that a task imports.
type ImportedNamespace struct {
	Alias string // name in the cell; the first in sorted order if there are several
	Env   *Env
}

// MissingImportsError reports that a cell uses namespaces which SetImportedNamespaces has not
// provided.
type MissingImportsError struct{ Namespaces []string }

func (e *MissingImportsError) Error() string {
	return "the code uses namespace " + strings.Join(e.Namespaces, ", ")
}

// SetImportedNamespaces sets the namespaces that the following cells can use, by name.
func (c *Compiler) SetImportedNamespaces(imported map[string]ImportedNamespace) error {
	c.importer.importedNamespaces = nil
	packages := map[string]*types.Package{}
	for name, ns := range imported {
		pkg, err := ns.Env.packageNamed(ns.Alias)
		if err != nil {
			return fmt.Errorf("namespace %s: %w", name, err)
		}
		packages[name] = pkg
	}
	c.importer.importedNamespaces = packages
	return nil
}

// maxAliases is the number of names under which an Env caches its types.
const maxAliases = 2048

// packageNamed returns the types of the namespace for a cell that imports it under an alias.
func (e *Env) packageNamed(alias string) (*types.Package, error) {
	if pkg := e.asImportedNamespace[alias]; pkg != nil {
		return pkg, nil
	}
	pkg, err := e.checkSignatures()
	if err != nil {
		return nil, err
	}
	pkg.SetName(alias)
	if e.asImportedNamespace == nil || len(e.asImportedNamespace) > maxAliases {
		e.asImportedNamespace = map[string]*types.Package{}
	}
	e.asImportedNamespace[alias] = pkg
	return pkg, nil
}

// importedNamespace returns the package of a namespace. It is empty if SetImportedNamespaces has
// not provided it.
func (im *cellImporter) importedNamespace(name string) *types.Package {
	if p := im.importedNamespaces[name]; p != nil {
		return p
	}
	p := types.NewPackage(nsimport.Prefix+name, name)
	p.MarkComplete()
	return p
}

func isNamespacePath(path string) bool { return strings.HasPrefix(path, nsimport.Prefix) }

// isImportedMember reports whether an imported namespace declares o at top level.
func isImportedMember(o types.Object) bool {
	return o != nil && gosrc.IsImportedNamespace(o.Pkg()) && o.Parent() == o.Pkg().Scope()
}

// Aliases returns the namespaces that a cell of e can name, by their names in the cell. The
// parameter imports has the imports of namespaces in the cell's own source.
func (e *Env) Aliases(imports []nsimport.Spec) map[string]string {
	aliases := map[string]string{}
	for alias, path := range e.Imports {
		if name, ok := strings.CutPrefix(path, nsimport.Prefix); ok {
			aliases[alias] = name
		}
	}
	for _, spec := range imports {
		aliases[spec.Alias] = spec.Namespace
	}
	delete(aliases, "_")
	return aliases
}

// mentionsImportedNamespace reports whether a declaration may use an imported namespace. The check
// of its body then does not remain valid, because that namespace can change.
func (e *Env) mentionsImportedNamespace(d *Decl) bool {
	for name := range d.mentioned {
		if isNamespacePath(e.Imports[name]) {
			return true
		}
	}
	return false
}

// checkNamespaceImport checks the import of a namespace under a name. The name can stand for
// another namespace than in earlier cells.
func (pc *parsedCell) checkNamespaceImport(spec *ast.ImportSpec, name, path string) error {
	if !token.IsIdentifier(name) || name == "main" || name == "init" {
		return pc.errorAt(spec.Pos(), "%s cannot be a name in Go code: write import other %q", name, path)
	}
	// Forget an earlier cell's import under this name, so that the new one is no conflict.
	if old := pc.imports[name]; isNamespacePath(old) && pc.namespaceImports[name] == nil {
		delete(pc.imports, name)
	}
	pc.namespaceImports[name] = spec
	return nil
}

// checkRenamedImportedNamespaces returns an error if an import would redirect a declaration of an
// earlier cell to another namespace.
func (pc *parsedCell) checkRenamedImportedNamespaces() error {
	for _, name := range slices.Sorted(maps.Keys(pc.namespaceImports)) {
		old := pc.before.Imports[name]
		if old == "" || old == pc.imports[name] {
			continue
		}
		for _, d := range pc.kept {
			if d.mentioned[name] && !pc.declares(d.Key) {
				return pc.errorAt(pc.namespaceImports[name].Pos(), "%s names %q in %s: choose another name, or declare %[3]s again", name, old, d.Key)
			}
		}
	}
	return nil
}

// Signatures returns the declarations of a cell without its statements and function bodies, which
// may use namespaces that the compiler does not have.
func (c *Compiler) Signatures(src string) (*types.Package, error) {
	pc := c.newParsedCell(c.emptyEnv(), nil)
	if err := pc.parseCell(src); err != nil {
		return nil, err
	}
	return c.newEnv(pc.imports, pc.added, nil).Types()
}

// allowUnexported removes the errors about unexported members of imported namespaces. The type
// checker has recorded these members all the same.
func allowUnexported(typeErrs []types.Error, info *types.Info) []types.Error {
	if len(typeErrs) == 0 {
		return nil
	}
	members := map[token.Pos]bool{}
	for id, o := range info.Uses {
		if isImportedMember(o) {
			members[id.Pos()] = true
		}
	}
	return slices.DeleteFunc(typeErrs, func(e types.Error) bool { return members[e.Pos] && strings.Contains(e.Msg, "not exported by package") })
}

// missingImports returns an error if the checked code uses namespaces that were not provided.
func missingImports(info *types.Info) error {
	names := map[string]bool{}
	for _, o := range info.Uses {
		// A provided namespace has the path "main". Only the empty stand-in for a missing one keeps
		// its import path.
		if p, ok := o.(*types.PkgName); ok && isNamespacePath(p.Imported().Path()) {
			names[p.Imported().Name()] = true
		}
	}
	if len(names) == 0 {
		return nil
	}
	return &MissingImportsError{slices.Sorted(maps.Keys(names))}
}

// importedMembers returns the sorted members of imported namespaces that the checked code uses, by
// alias, for Unit.GuestMembers.
func (cc *checkedCell) importedMembers() map[string][]string {
	members := map[string][]string{}
	for _, o := range cc.info.Uses {
		if isImportedMember(o) {
			members[o.Pkg().Name()] = append(members[o.Pkg().Name()], o.Name())
		}
	}
	for alias, list := range members {
		slices.Sort(list)
		members[alias] = slices.Compact(list)
	}
	return members
}
