package api

// A feature level is a version of the rules that all nodes of a farm apply. This file has the
// levels with which this version of farm works, for the packages that do not import the scheduler.
// A test in tools/layout compares them with the scheduler's.

const (
	// FloorLevel is the level of the last release. Nodes, workers and clients work with no peer
	// below it, so they ask a farm only for what a higher level adds.
	FloorLevel = 12
	// NewestLevel is the highest level that this version supports.
	NewestLevel = 13
)
