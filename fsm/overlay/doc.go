// Package overlay has the records of a scheduler in memory: the changes that are not stored yet,
// and the earlier values that readers have pinned. Package fsm puts an overlay above its file, and
// package replica/memnode uses one alone.
//
// The package has no locks of its own, and never reads or writes a file.
package overlay
