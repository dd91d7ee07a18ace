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

// libFiles has the source of the generic functions of slices, maps and cmp. Yaegi has no symbols
// for them, so the specializer makes instances from this source.
//
//go:embed lib/slices.go.txt lib/maps.go.txt lib/cmp.go.txt
var libFiles embed.FS

// libraryMin is a function in lib/ whose instances stand for the built-in function min, which a
// namespace can hide.
const libraryMin = gosrc.Reserved + "min"

// libPackage is one of libFiles after the type check.
type libPackage struct {
	pkg   *types.Package
	info  *types.Info
	funcs map[string]*ast.FuncDecl
}

var libImporter = typeinfo.New()

// library returns the type-checked libFiles, by package path. All compilers share the result and
// must not modify it.
var library = sync.OnceValue(func() map[string]*libPackage {
	out := map[string]*libPackage{}
	for _, path := range []string{"cmp", "slices", "maps"} {
		src, err := libFiles.ReadFile("lib/" + path + ".go.txt")
		if err != nil {
			panic(err) // the file is embedded, so this is a bug
		}
		fset := token.NewFileSet()
		files := gosrc.MustParse(fset, path, string(src))
		lib := &libPackage{funcs: map[string]*ast.FuncDecl{}, info: gosrc.NewInfo()}
		conf := types.Config{Importer: libImporter, GoVersion: gosrc.GoVersion}
		if lib.pkg, err = conf.Check(path, fset, files, lib.info); err != nil {
			panic(err) // the file is embedded, so this is a bug
		}
		for _, d := range files[0].Decls {
			if fd, ok := d.(*ast.FuncDecl); ok {
				lib.funcs[fd.Name.Name] = fd
			}
		}
		out[path] = lib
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
	lib := library()[path]
	return lib != nil && lib.funcs[name] != nil
}
