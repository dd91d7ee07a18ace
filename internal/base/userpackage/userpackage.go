// Package userpackage tells package codec which package of a program has the user's functions.
//
// A program is the user's compiled Go code. Its fold, the function that combines its results, runs
// as an interpreted cell, where the declarations of that package belong to package main. So the
// program must encode its values with the names that their types have in the cell.
package userpackage

import (
	"net/url"
	"strings"
)

var (
	userPath        string            // import path of the user's package
	typeArgRewriter *strings.Replacer // rewrites type arguments; nil outside programs
)

// Set records the user's package. symbol is its import path as the linker writes it, with some
// characters escaped. Only a program calls Set, before it encodes a value.
func Set(symbol string) {
	userPath, _ = url.PathUnescape(symbol) // the linker's escapes are valid
	// In the name of a generic type, such as Box[[]example.com/app.Item], a package can follow each
	// of the signs below.
	pairs := []string{"interface {}", "any"}
	for _, before := range []string{"[", "]", ",", "*"} {
		pairs = append(pairs, before+symbol+".", before+"main.")
	}
	typeArgRewriter = strings.NewReplacer(pairs...)
}

// module is the path of farm's module, which "make module-path" changes.
const module = "farm"

// The import paths of package coord. Cells and stored values keep theirs when the module gets
// another path.
const (
	compiledCoord = module + "/coord"
	coordInCells  = "farm/coord"
)

// ImportInCell returns the path with which a cell imports a package of compiled code.
func ImportInCell(pkg string) string {
	if pkg == compiledCoord {
		return coordInCells
	}
	return pkg
}

// InCell returns the import path and the name that a type has in a cell. Outside programs only
// package coord can differ.
func InCell(pkg, name string) (string, string) {
	pkg, name = ImportInCell(pkg), strings.ReplaceAll(name, compiledCoord+".", coordInCells+".")
	if typeArgRewriter == nil {
		return pkg, name
	}
	if pkg == userPath {
		pkg = "main"
	}
	return pkg, typeArgRewriter.Replace(name)
}

// Differs reports whether InCell may be wrong for the name of a type. That is the case if a type
// argument is a struct, an interface, a function or a channel without a name.
func Differs(name string) bool {
	_, name = InCell("", name)
	return strings.ContainsAny(name, " (")
}
