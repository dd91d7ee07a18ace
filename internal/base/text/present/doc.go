// Package present shows values to people: as text, as tables, as pictures, and as charts in SVG.
// The dashboard and the Jupyter kernel use it.
//
// The package reads values in the form in which clients receive them, which is JSON and the name of
// a type. It never trusts that form, and never contacts a farm. Equal input gives equal output. All
// output has a bounded size, and each cut is visible.
//
// A member is an element of a JSON list, or a key of an object with its value. A cut is the place
// at which a text or value was shortened, and has the mark "…".
package present
