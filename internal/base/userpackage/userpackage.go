// Package userpackage tells package codec which package of a program has the user's functions.
//
// The fold of a program runs as a cell, where the declarations of that package belong to package
// main. So encoded values must give their types the same names.
package userpackage

import (
	"net/url"
	"strings"
)

var (
	path      string            // import path of the user's package
	arguments *strings.Replacer // rewrites type arguments; nil outside programs
)

// Set names the user's package as the linker does, which escapes some characters of an import path.
// Only a program calls it, before it encodes a value.
func Set(symbol string) {
	path, _ = url.PathUnescape(symbol) // the linker's escapes are valid
	pairs := []string{"interface {}", "any"}
	for _, before := range []string{"[", "]", ",", "*"} {
		pairs = append(pairs, before+symbol+".", before+"main.")
	}
	arguments = strings.NewReplacer(pairs...)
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
	if arguments == nil {
		return pkg, name
	}
	if pkg == path {
		pkg = "main"
	}
	return pkg, arguments.Replace(name)
}

// Differs reports whether InCell may be wrong for the name of a type. That is the case if a type
// argument is a struct, an interface, a function or a channel without a name.
func Differs(name string) bool {
	_, name = InCell("", name)
	return strings.ContainsAny(name, " (")
}
