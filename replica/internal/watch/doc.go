// Package watch passes the output, progress and states of tasks to those who watch them. It never
// writes to the log, and never waits for a watcher.
package watch
