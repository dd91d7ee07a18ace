package namespace

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
)

// VarInfo describes a variable.
type VarInfo struct {
	Name  string
	Type  string // Go type expression
	Bytes int    // encoded size; for variables that share memory, the owner has the size of all and the others have 0
	Owner string // name of the variable that owns the shared memory; empty if no memory is shared
}

// DeclInfo describes a declaration or import.
type DeclInfo struct {
	Key    string // "f", "T", "T.M", "A,B" for a group; the local name of an import
	Kind   string // "type", "func", "method", "const", "import"
	Source string // Go source; the import path of an import
}

// List returns the variables of a namespace, sorted by name. It returns ErrCorrupt for a
// malformed item.
func List(items Items) ([]VarInfo, error) {
	var out []VarInfo
	for k, b := range items {
		name, ok := strings.CutPrefix(k, item.VarPrefix)
		if !ok {
			continue
		}
		v, err := item.ParseVar(k, b)
		if err != nil {
			return nil, err
		}
		info := VarInfo{Name: name, Type: v.Type, Bytes: len(v.Data), Owner: v.Owner}
		if len(v.Shares) > 0 {
			info.Owner = name
		}
		out = append(out, info)
	}
	slices.SortFunc(out, func(a, b VarInfo) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

// Declarations returns the imports, then the declarations in the order in which they were
// written. It returns ErrCorrupt for a malformed item.
func Declarations(items Items) ([]DeclInfo, error) {
	var out []DeclInfo
	for _, k := range slices.Sorted(maps.Keys(items)) {
		if name, ok := strings.CutPrefix(k, item.ImportPrefix); ok {
			p, err := item.ParseImport(k, items[k])
			if err != nil {
				return nil, err
			}
			out = append(out, DeclInfo{Key: name, Kind: "import", Source: p})
		}
	}
	p, err := parseItems(items)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(p.decls, func(a, b cell.Decl) int { return cmp.Or(a.Ordinal-b.Ordinal, strings.Compare(a.Key, b.Key)) })
	for _, d := range p.decls {
		out = append(out, DeclInfo{Key: d.Key, Kind: d.Kind.String(), Source: d.Source})
	}
	return out, nil
}

// parsedItems has the contents of a namespace's items, without the values of variables.
type parsedItems struct {
	imports map[string]string // import paths by local name
	decls   []cell.Decl
	vars    map[string]string // types by name of the variable
}

// parseItems parses all items and returns ErrCorrupt for a malformed one.
func parseItems(items Items) (parsedItems, error) {
	p := parsedItems{imports: map[string]string{}, vars: map[string]string{}}
	for k, b := range items {
		prefix, name, err := item.Split(k)
		if err != nil {
			return p, err
		}
		switch prefix {
		case item.ImportPrefix:
			p.imports[name], err = item.ParseImport(k, b)
		case item.DeclPrefix:
			var d item.Decl
			d, err = item.ParseDecl(k, b)
			p.decls = append(p.decls, cell.Decl{Key: name, Kind: cell.DeclKind(d.Kind), Ordinal: d.Ordinal, Source: d.Source})
		case item.VarPrefix:
			var v item.Var
			v, err = item.ParseVar(k, b)
			p.vars[name] = v.Type
		case item.HeaderPrefix:
			if k != item.EngineKey && k != item.ReceiptsKey {
				err = fmt.Errorf("%w: key %q", ErrCorrupt, k)
				break
			}
			_, err = EngineOf(items)
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}
