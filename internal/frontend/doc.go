// Package frontend groups the code that the command, the Jupyter kernel and the HTTP API share, so that
// they show the same things in the same words. It has no code itself.
//
//   - console writes messages, tables, values and the output of tasks.
//   - view describes tasks, jobs and other objects as JSON and as text.
//   - assist completes, describes and checks the cells that people type.
//   - usage has the error for a mistake in what the user has typed.
package frontend
