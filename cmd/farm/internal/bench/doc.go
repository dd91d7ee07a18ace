// Package bench measures a farm of real processes on this machine: how many tasks per
// second become durable, how long each task takes, how much CPU time and memory the farm
// uses, and how much its nodes allocate. It is not meant for users.
//
// It starts a new farm in a temporary folder with normal disk syncs, and uses it through
// package tasks, like any program. It keeps a fixed number of calls in flight: after each
// answer it makes the next call. The load generator runs on the same machine as the nodes,
// and nothing else should use much CPU time meanwhile. At the end, the package checks the
// results: counters must have counted each task once.
package bench
