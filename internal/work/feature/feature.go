// Package feature has the feature levels with which this version of farm works, for the packages that do not import
// the scheduler. A test in tools/layout compares them with the scheduler's.
package feature

const (
	// Floor is the level of the last release. Nodes, workers and clients work with no peer below it, so
	// they ask a farm only for what a higher level adds.
	Floor = 11
	// Newest is the highest level that this version supports.
	Newest = 12
)
