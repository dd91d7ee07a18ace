package live

import (
	"fmt"
	"go/ast"
	"go/types"
	"strconv"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/work/nsimport"
)

// An imported namespace gets a vmEngine of its own for its declarations, which shares the machine
// of the importing namespace. See imported.go.

// addImportedNamespace returns the engine of an imported namespace. main is the alias under which
// that namespace is loaded, and alias is another name for it, or the same one. The engine only
// loads declarations and serves the codec.
func (m *vmEngine) addImportedNamespace(alias, main string) *vmEngine {
	if m.importedNamespaces[main] == nil {
		imported := emptyVMEngine(m.comp)
		imported.machine = m.machine
		imported.files = m.files
		m.importedNamespaces[main] = imported
	}
	m.importedNamespaces[alias] = m.importedNamespaces[main]
	return m.importedNamespaces[main]
}

// importedMembers returns the loaded objects of the imported namespaces that a file imports, by
// import path.
func (m *vmEngine) importedMembers(f *ast.File) map[string][]types.Object {
	members := map[string][]types.Object{}
	for _, spec := range f.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		if !strings.HasPrefix(path, nsimport.Prefix) {
			continue
		}
		// The path gets an entry even if its namespace is not loaded. That can happen if the code
		// only has a local variable with the name of the import.
		members[path] = nil
		if imported := m.importedNamespaces[spec.Name.Name]; imported != nil {
			for _, objects := range imported.declared {
				members[path] = append(members[path], objects...)
			}
		}
	}
	return members
}

// checkOwnType returns an error if t names a type of another namespace.
func (m *vmEngine) checkOwnType(t types.Type) (err error) {
	cell.DeclaredTypes(t, func(o *types.TypeName) {
		if !m.ownPackages[o.Pkg()] {
			err = fmt.Errorf("of type %s, which another namespace declares", o.Name())
		}
	})
	return err
}
