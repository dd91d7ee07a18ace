// Package gonum contains the packages of gonum.org/v1/gonum that cells can import, as native code:
// matrices, statistics, distributions, optimisation, integration, interpolation and others. It is
// not meant for users.
//
// The generator of package stdlib writes the table from the gonum version in go.mod. Package
// internal/engine/typeinfo/packages defines which packages and members it contains.
// "make check-generate" fails if the table is out of date. The table itself costs only binary size:
// nothing runs until a program asks for a member. With the build tag nogonum the table is empty,
// and the binary contains nothing of gonum.
package gonum
