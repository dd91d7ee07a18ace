// Package problem describes what is wrong with a farm as a whole, each time with its cause and its
// remedy. Package warning does the same for one request.
//
// [Find] is the one definition of a farm's problems: work that fails, has stopped or is about to
// stop. The status, the dashboard, the metrics and the log all show its result. It never reads a
// clock or the state: its caller collects the facts.
//
// A [BugError] describes a panic of the scheduler, after which a node cannot continue.
package problem
