package cell

import (
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/coord"
	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/work/nsimport"
)

// cellImporter provides the packages that cells can import, including farm.
type cellImporter struct {
	*typeinfo.Importer
	target             Target
	farm               *types.Package            // filled by the first import
	library            *types.Package            // package coord, filled by the first import
	importedNamespaces map[string]*types.Package // by the name of the namespace
}

// Import returns the package with the given path. Its errors are those of typeinfo.Importer.
func (im *cellImporter) Import(path string) (*types.Package, error) {
	if im.target == Yaegi && (packages.IsGonum(path) || needsVM(path)) {
		return nil, typeinfo.ErrNotAllowed
	}
	if name, ok := strings.CutPrefix(path, nsimport.Prefix); ok {
		return im.importedNamespace(name), nil
	}
	if path == nsimport.Library { // package coord
		return im.importLibrary()
	}
	if path != "farm" {
		return im.Importer.Import(path)
	}
	if im.farm == nil {
		im.farm = FarmPackage(im.Importer)
	}
	return im.farm, nil
}

// needsVM reports whether only the engine vm has a package. Callers test for gonum themselves.
func needsVM(path string) bool {
	return slices.Contains(packages.VMOnly, path) || isNamespacePath(path) || path == nsimport.Library
}

// libraryHooks declares the functions of package coord that the engine's host provides.
const libraryHooks = `package coord; func wait(cond bool); func waitForRoom(room bool); func recordPut(); func recordClose(full bool)`

// LibraryFiles returns the source of package coord as cells use it, by file name.
func LibraryFiles() map[string]string {
	return map[string]string{"coord.go": coord.Source, "wait.go": libraryHooks}
}

func (im *cellImporter) importLibrary() (_ *types.Package, err error) {
	if im.library == nil {
		fset := token.NewFileSet()
		conf := types.Config{IgnoreFuncBodies: true, GoVersion: gosrc.GoVersion}
		im.library, err = conf.Check(nsimport.Library, fset, gosrc.MustParse(fset, "coord.go", coord.Source), nil)
	}
	return im.library, err
}
