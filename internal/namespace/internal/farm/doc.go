// Package farm has the types that cells see in their package farm. Its name is farm so that a
// cell prints their names correctly. The engines provide the functions of that package.
//
// The types are generated from the source in package cell, against which cells are checked.
// Namespaces store variables of these types, so they may gain fields at the end and must not lose
// any.
package farm
