// Package front groups the interfaces of farm, which reach a farm only through package tasks. It has no code itself.
//
//   - jupyter is the kernel for notebooks, and httpapi serves the routes below /v1.
//   - remote starts workers through ssh and Slurm.
//
// The interfaces and the command share the other packages, so that they show the same things in the same words.
//
//   - console writes messages, tables, values and the output of tasks.
//   - view describes tasks, jobs and other objects as JSON and as text.
//   - assist completes, describes and checks the cells that people type.
//   - datafile opens the data files that a user names.
//   - usage has the error for a mistake in what the user has typed.
package front
