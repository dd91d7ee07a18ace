// Package testcells generates cells for tests. They run in one namespace that has variables
// of many types. Tests of engines and tests of whole farms use them to check all kinds of
// values at once.
//
// Declarations returns the cells that create the namespace. Cells returns any number of
// different cells that read and change it. Check is a cell that verifies conditions that
// hold after any of these cells. The same seed gives the same cells, and none of them
// fails. Their results do not depend on time, chance or addresses, so they are the same
// everywhere.
package testcells
