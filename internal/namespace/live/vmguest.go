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

// addGuest returns the engine of the guest that is loaded under the alias main, and lets code also
// call it alias. That engine only loads declarations and serves the codec.
func (m *vmEngine) addGuest(alias, main string) *vmEngine {
	if m.guests[main] == nil {
		g := emptyVMEngine(m.comp)
		g.parts, g.files = m.parts, m.files
		m.guests[main] = g
	}
	m.guests[alias] = m.guests[main]
	return m.guests[main]
}

// guestMembers returns the loaded objects of the guests that a file imports, by import path.
func (m *vmEngine) guestMembers(f *ast.File) map[string][]types.Object {
	members := map[string][]types.Object{}
	for _, spec := range f.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		if !strings.HasPrefix(path, nsimport.Prefix) {
			continue
		}
		members[path] = nil // a local variable can have the name of a guest that the run does not have
		if g := m.guests[spec.Name.Name]; g != nil {
			for _, objects := range g.declared {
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
