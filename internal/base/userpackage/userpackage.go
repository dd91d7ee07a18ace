// Package userpackage tells package value which package of a program has the user's functions.
//
// The fold of a program runs as a cell, where the declarations of that package belong to package main. So encoded
// values must give their types the same names.
package userpackage

import (
	"net/url"
	"strings"
)

var (
	path      string            // import path of the user's package
	arguments *strings.Replacer // rewrites type arguments; nil outside programs
)

// Set names the user's package as the linker does, which escapes some characters of an import path. Only a program
// calls it, before it encodes a value.
func Set(symbol string) {
	path, _ = url.PathUnescape(symbol) // the linker's escapes are valid
	pairs := []string{"interface {}", "any"}
	for _, before := range []string{"[", "]", ",", "*"} {
		pairs = append(pairs, before+symbol+".", before+"main.")
	}
	arguments = strings.NewReplacer(pairs...)
}

// InCell returns the import path and the name that a type has in a cell. Outside programs it returns its arguments.
func InCell(pkg, name string) (string, string) {
	if arguments == nil {
		return pkg, name
	}
	if pkg == path {
		pkg = "main"
	}
	return pkg, arguments.Replace(name)
}

// Differs reports whether InCell may be wrong for the name of a type. That is the case if a type argument is a struct,
// an interface, a function or a channel without a name.
func Differs(name string) bool {
	_, name = InCell("", name)
	return strings.ContainsAny(name, " (")
}
