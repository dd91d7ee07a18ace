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

// A guest is a namespace that a cell imports. For the type checker it is another package with the
// path main. So its types differ from the cell's types, but their unexported fields are accessible.

// Guest describes an imported namespace.
type Guest struct {
	Alias string // name in the cell; the first in sorted order if there are several
	Env   *Env
}

// MissingImportsError reports that a cell uses namespaces which SetGuests has not provided.
type MissingImportsError struct{ Namespaces []string }

func (e *MissingImportsError) Error() string {
	return "the code uses namespace " + strings.Join(e.Namespaces, ", ")
}

// SetGuests sets the namespaces that the following cells can use, by name.
func (c *Compiler) SetGuests(guests map[string]Guest) error {
	c.importer.guests = nil
	packages := map[string]*types.Package{}
	for name, g := range guests {
		if g.Env.asGuest[g.Alias] == nil {
			pkg, err := g.Env.checkSignatures()
			if err != nil {
				return fmt.Errorf("namespace %s: %w", name, err)
			}
			pkg.SetName(g.Alias)
			if g.Env.asGuest == nil || len(g.Env.asGuest) > maxAliases {
				g.Env.asGuest = map[string]*types.Package{}
			}
			g.Env.asGuest[g.Alias] = pkg
		}
		packages[name] = g.Env.asGuest[g.Alias]
	}
	c.importer.guests = packages
	return nil
}

// maxAliases is the number of names under which an Env caches its types.
const maxAliases = 2048

// guest returns the package of a namespace. It is empty if SetGuests has not provided it.
func (im *cellImporter) guest(name string) *types.Package {
	if p := im.guests[name]; p != nil {
		return p
	}
	p := types.NewPackage(nsimport.Prefix+name, name)
	p.MarkComplete()
	return p
}

func isGuestPath(path string) bool { return strings.HasPrefix(path, nsimport.Prefix) }

// isGuestMember reports whether an imported namespace declares o at top level.
func isGuestMember(o types.Object) bool {
	return o != nil && gosrc.IsGuest(o.Pkg()) && o.Parent() == o.Pkg().Scope()
}

// Aliases returns the namespaces that a cell of e can name, by their names in the cell. imports are
// those in the cell's source.
func (e *Env) Aliases(imports []nsimport.Spec) map[string]string {
	aliases := map[string]string{}
	for alias, path := range e.Imports {
		if name, ok := strings.CutPrefix(path, nsimport.Prefix); ok {
			aliases[alias] = name
		}
	}
	for _, im := range imports {
		aliases[im.Alias] = im.Namespace
	}
	delete(aliases, "_")
	return aliases
}

// mentionsGuest reports whether a declaration may use an imported namespace. The check of its body
// then does not remain valid, because that namespace can change.
func (e *Env) mentionsGuest(d *Decl) bool {
	for name := range d.mentioned {
		if isGuestPath(e.Imports[name]) {
			return true
		}
	}
	return false
}

// checkGuestImport checks the import of a namespace under a name. The name can stand for another
// namespace than in earlier cells.
func (pc *parsedCell) checkGuestImport(is *ast.ImportSpec, name, path string) error {
	if !token.IsIdentifier(name) || name == "main" || name == "init" {
		return pc.errorAt(is.Pos(), "%s cannot be a name in Go code: write import other %q", name, path)
	}
	if old := pc.imports[name]; isGuestPath(old) && pc.guestImports[name] == nil {
		delete(pc.imports, name)
	}
	pc.guestImports[name] = is
	return nil
}

// checkRenamedGuests returns an error if an import would redirect a declaration of an earlier cell
// to another namespace.
func (pc *parsedCell) checkRenamedGuests() error {
	for _, name := range slices.Sorted(maps.Keys(pc.guestImports)) {
		old := pc.before.Imports[name]
		if old == "" || old == pc.imports[name] {
			continue
		}
		for _, d := range pc.kept {
			if d.mentioned[name] && !pc.declares(d.Key) {
				return pc.errorAt(pc.guestImports[name].Pos(), "%s names %q in %s: choose another name, or declare %[3]s again", name, old, d.Key)
			}
		}
	}
	return nil
}

// Signatures returns the declarations of a cell without its statements and function bodies, which
// may use namespaces that the compiler does not have.
func (c *Compiler) Signatures(src string) (*types.Package, error) {
	pc := c.newParsedCell(c.newEnv(nil, nil, nil), nil)
	if err := pc.parseCell(src); err != nil {
		return nil, err
	}
	return c.newEnv(pc.imports, pc.added, nil).Types()
}

// allowUnexported removes the errors about unexported members of imported namespaces. The type
// checker has recorded these members all the same.
func allowUnexported(list []types.Error, info *types.Info) []types.Error {
	if len(list) == 0 {
		return nil
	}
	members := map[token.Pos]bool{}
	for id, o := range info.Uses {
		if isGuestMember(o) {
			members[id.Pos()] = true
		}
	}
	return slices.DeleteFunc(list, func(e types.Error) bool { return members[e.Pos] && strings.Contains(e.Msg, "not exported by package") })
}

// missingImports returns an error if the checked code uses namespaces that were not provided.
func missingImports(info *types.Info) error {
	names := map[string]bool{}
	for _, o := range info.Uses {
		if p, ok := o.(*types.PkgName); ok && isGuestPath(p.Imported().Path()) {
			names[p.Imported().Name()] = true
		}
	}
	if len(names) == 0 {
		return nil
	}
	return &MissingImportsError{slices.Sorted(maps.Keys(names))}
}

// guestMembers returns the value of Unit.GuestMembers.
func (cc *checkedCell) guestMembers() map[string][]string {
	members := map[string][]string{}
	for _, o := range cc.info.Uses {
		if isGuestMember(o) {
			members[o.Pkg().Name()] = append(members[o.Pkg().Name()], o.Name())
		}
	}
	for alias, list := range members {
		slices.Sort(list)
		members[alias] = slices.Compact(list)
	}
	return members
}
