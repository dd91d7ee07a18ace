package gobuild

import (
	"context"
	"fmt"
	"go/constant"
	"go/types"
	"hash/crc32"
	"slices"
	"strings"

	"farm/internal/program/schema"
)

// maxConstantText is the greatest length of a value that a description has in full, in bytes.
const maxConstantText = 60

// AddConstants sets schema.Type.Constants in the description of the program. It finds the constants
// in the package of their type, and in all packages of the user.
func (p *Package) AddConstants(ctx context.Context, arch string, d *schema.Description) error {
	owners := map[string]bool{}
	for _, t := range d.Types {
		if t.Package != "" {
			owners[t.Package] = true
		}
	}
	if len(owners) == 0 {
		return nil
	}
	packages, err := p.checkDeclarations(ctx, arch, owners)
	if err != nil {
		return err
	}
	byType := constantsIn(packages)
	for i, t := range d.Types {
		_, name, _ := strings.Cut(t.Text, ".")
		d.Types[i].Constants = byType[t.Package+"."+name]
	}
	return nil
}

// checkDeclarations returns the types of the user's packages, and of those with the given paths.
// It also reads their direct imports, because a constant can be 5 * time.Second.
func (p *Package) checkDeclarations(ctx context.Context, arch string, paths map[string]bool) (packages []*types.Package, err error) {
	list, err := p.list(ctx, arch, nil, "-deps", ".")
	if err != nil {
		return nil, p.compileError(err)
	}
	all := map[string]listed{}
	imports := &nearImports{p: p, unread: map[string]listed{}, checked: map[string]*types.Package{"unsafe": types.Unsafe}}
	for _, l := range list { // each package follows its imports
		path := l.ImportPath
		all[path] = l
		isOwn := path == p.Path || (l.Module != nil && l.Module.Main)
		if !isOwn && !paths[path] {
			continue
		}
		s, err := p.parse(l)
		if err != nil {
			return nil, err
		}
		for _, imported := range importPaths(s.Files...) {
			imports.unread[imported] = all[imported]
		}
		if l.Name == "main" { // as reflect calls it
			path = "main"
		}
		imports.checked[path] = imports.check(path, s, nil)
		packages = append(packages, imports.checked[path])
	}
	return packages, nil
}

// constantsIn returns the constants of named types, by names such as example.com/shop.State. The
// constants of a package keep the order of its source.
func constantsIn(packages []*types.Package) map[string][]schema.Constant {
	byType := map[string][]schema.Constant{}
	for _, pkg := range packages {
		var list []*types.Const
		for _, name := range pkg.Scope().Names() {
			if c, isConstant := pkg.Scope().Lookup(name).(*types.Const); isConstant {
				list = append(list, c)
			}
		}
		slices.SortFunc(list, func(a, b *types.Const) int { return int(a.Pos() - b.Pos()) })
		for _, c := range list {
			t, isNamed := types.Unalias(c.Type()).(*types.Named)
			if !isNamed || c.Val().Kind() == constant.Unknown {
				continue
			}
			name := c.Name()
			if t.Obj().Pkg() != pkg {
				name = pkg.Name() + "." + name
			}
			byType[t.String()] = append(byType[t.String()], schema.Constant{Name: name, Value: constantText(c.Val())})
		}
	}
	return byType
}

// constantText returns a short text that differs for different values.
func constantText(v constant.Value) string {
	if v.Kind() == constant.Float && constant.ToInt(v).Kind() != constant.Int {
		f, _ := constant.Float64Val(v) // a typed constant is rounded already
		return fmt.Sprint(f)
	}
	text := v.ExactString()
	if len(text) > maxConstantText {
		return fmt.Sprintf("%.*s… (checksum %08x)", maxConstantText/2, text, crc32.ChecksumIEEE([]byte(text)))
	}
	return text
}
