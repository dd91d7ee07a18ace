// Package userpackage tells package value which package of a program has the user's functions.
//
// The fold of a program runs as a cell, where the declarations of that package belong to package main. So encoded
// values must give their types the same names.
package userpackage

import "strings"

var path string

// Set sets the import path of the user's package. Only a program calls it, before it encodes a value.
func Set(importPath string) { path = importPath }

// InCell returns the import path and the name that a type has in a cell. Outside programs it returns its arguments.
func InCell(pkg, name string) (string, string) {
	if path == "" {
		return pkg, name
	}
	if pkg == path {
		pkg = "main"
	}
	for _, before := range []string{"[", "]", ",", "*", " ", "("} { // type arguments have import paths too
		name = strings.ReplaceAll(name, before+path+".", before+"main.")
	}
	return pkg, name
}
