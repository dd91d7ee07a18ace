package cell

import (
	"go/types"
	"maps"
	"slices"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// typeExpr returns the source of a type at package level of env, and adds the imports that it
// needs. The parameter self is the package of the namespace. typeExpr returns an error if the type
// cannot be written there.
func typeExpr(t types.Type, self *types.Package, env *Env, imports map[string]string) (string, error) {
	if err := gosrc.CheckWritable(t, self); err != nil {
		return "", err
	}
	return gosrc.TypeString(t, func(p *types.Package) string {
		if p == self {
			return ""
		}
		if gosrc.IsImportedNamespace(p) {
			return p.Name()
		}
		return importName(p, env, imports)
	}), nil
}

// importName returns the local name of a package. If the package is not imported yet, importName
// adds an import with an unused name.
func importName(p *types.Package, env *Env, imports map[string]string) string {
	for _, n := range slices.Sorted(maps.Keys(imports)) {
		if imports[n] == p.Path() {
			return n
		}
	}
	name := p.Name()
	for i := 2; ; i++ {
		_, isImport := imports[name]
		_, isVar := env.Vars[name]
		if !isImport && !isVar && env.Find(name) == nil {
			imports[name] = p.Path()
			return name
		}
		name = p.Name() + strconv.Itoa(i)
	}
}
