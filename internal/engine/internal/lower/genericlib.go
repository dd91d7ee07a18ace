package lower

import (
	"embed"
	"go/ast"
	"go/token"
	"go/types"
	"sync"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/typeinfo"
)

// yaegi has no symbols for generic standard functions. These files contain their source for cells.
//
//go:embed lib/slices.go.txt lib/maps.go.txt lib/cmp.go.txt
var libFiles embed.FS

// libraryMin is a function in lib/ whose instances stand for the built-in function min, which a
// namespace can hide.
const libraryMin = gosrc.Reserved + "min"

type libPackage struct {
	pkg   *types.Package
	info  *types.Info
	funcs map[string]*ast.FuncDecl
}

var libImporter = typeinfo.New()

// library returns the functions of these files, by package path. All compilers share the result and
// must not modify it.
var library = sync.OnceValue(func() map[string]*libPackage {
	out := map[string]*libPackage{}
	imp := libImporter
	for _, path := range []string{"cmp", "slices", "maps"} {
		src, err := libFiles.ReadFile("lib/" + path + ".go.txt")
		if err != nil {
			panic(err) // embedded
		}
		fset := token.NewFileSet()
		files := gosrc.MustParse(fset, path, string(src))
		p := &libPackage{funcs: map[string]*ast.FuncDecl{}, info: gosrc.NewInfo()}
		conf := types.Config{Importer: imp, GoVersion: gosrc.GoVersion}
		if p.pkg, err = conf.Check(path, fset, files, p.info); err != nil {
			panic(err) // embedded
		}
		for _, d := range files[0].Decls {
			if fd, ok := d.(*ast.FuncDecl); ok {
				p.funcs[fd.Name.Name] = fd
			}
		}
		out[path] = p
	}
	return out
})

// inLibrary reports whether farm provides a member that yaegi lacks. That includes types that no
// longer occur in the code when it reaches the engine.
func inLibrary(path, name string) bool {
	switch path + "." + name {
	case "iter.Seq", "iter.Seq2", "cmp.Ordered":
		return true
	}
	p := library()[path]
	return p != nil && p.funcs[name] != nil
}
