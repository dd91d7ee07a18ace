package cell

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// parseImports adds the imports of the cell. If it refuses packages, the error names all of them,
// and the other imports, which a failed cell does not keep.
func (pc *parsedCell) parseImports(pieces []piece) error {
	var refused []*NotAllowedError
	for _, p := range pieces {
		if p.kind != importPiece {
			continue
		}
		f, err := pc.compiler.parseFile(p)
		if err != nil {
			return err
		}
		for _, spec := range f.Imports {
			err := pc.addImport(spec)
			if refusal, ok := errors.AsType[*NotAllowedError](err); ok {
				refused = append(refused, refusal)
			} else if err != nil && len(refused) == 0 { // an earlier refusal takes precedence
				return err
			}
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return pc.importsError(refused)
}

// importsError returns the first refusal of a package. Its text also has the other refusals, and
// names the allowed imports that have not taken effect either.
func (pc *parsedCell) importsError(refused []*NotAllowedError) error {
	first := refused[0]
	for _, other := range refused[1:min(len(refused), MaxMessages)] {
		first.Why += "\n" + other.Error()
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(pc.imports)) {
		if path := pc.imports[name]; pc.before.Imports[name] == "" && !isNamespacePath(path) {
			names = append(names, name)
			first.OtherImports += fmt.Sprintf("import %s %q\n", name, path)
		}
	}
	if len(names) > 0 {
		first.Why += "\nthe cell has not run, so it has not imported " + strings.Join(names, ", ") + " either"
	}
	return first
}
