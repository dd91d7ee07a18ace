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
	var list []VarInfo
	for key, b := range items {
		name, ok := strings.CutPrefix(key, item.VarPrefix)
		if !ok {
			continue
		}
		v, err := item.ParseVar(key, b)
		if err != nil {
			return nil, err
		}
		info := VarInfo{Name: name, Type: v.Type, Bytes: len(v.Data), Owner: v.Owner}
		if len(v.Shares) > 0 {
			info.Owner = name
		}
		list = append(list, info)
	}
	slices.SortFunc(list, func(a, b VarInfo) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// Declarations returns the imports, then the declarations in the order in which they were
// written. It returns ErrCorrupt for a malformed item.
func Declarations(items Items) ([]DeclInfo, error) {
	var list []DeclInfo
	for _, key := range slices.Sorted(maps.Keys(items)) {
		if name, ok := strings.CutPrefix(key, item.ImportPrefix); ok {
			path, err := item.ParseImport(key, items[key])
			if err != nil {
				return nil, err
			}
			list = append(list, DeclInfo{Key: name, Kind: "import", Source: path})
		}
	}
	parsed, err := parseItems(items)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(parsed.decls, func(a, b cell.Decl) int { return cmp.Or(a.Ordinal-b.Ordinal, strings.Compare(a.Key, b.Key)) })
	for _, d := range parsed.decls {
		list = append(list, DeclInfo{Key: d.Key, Kind: d.Kind.String(), Source: d.Source})
	}
	return list, nil
}

// parsedItems has the contents of a namespace's items, without the values of variables.
type parsedItems struct {
	imports map[string]string // import paths by local name
	decls   []cell.Decl
	vars    map[string]string // types by name of the variable
}

// parseItems parses all items and returns ErrCorrupt for a malformed one.
func parseItems(items Items) (parsedItems, error) {
	parsed := parsedItems{imports: map[string]string{}, vars: map[string]string{}}
	for key, b := range items {
		prefix, name, err := item.Split(key)
		if err != nil {
			return parsed, err
		}
		switch prefix {
		case item.ImportPrefix:
			parsed.imports[name], err = item.ParseImport(key, b)
		case item.DeclPrefix:
			var d item.Decl
			d, err = item.ParseDecl(key, b)
			parsed.decls = append(parsed.decls, cell.Decl{Key: name, Kind: cell.DeclKind(d.Kind), Ordinal: d.Ordinal, Source: d.Source})
		case item.VarPrefix:
			var v item.Var
			v, err = item.ParseVar(key, b)
			parsed.vars[name] = v.Type
		case item.HeaderPrefix:
			if key != item.EngineKey && key != item.ReceiptsKey {
				return parsed, fmt.Errorf("%w: key %q", ErrCorrupt, key)
			}
			_, err = EngineOf(items)
		}
		if err != nil {
			return parsed, err
		}
	}
	return parsed, nil
}
