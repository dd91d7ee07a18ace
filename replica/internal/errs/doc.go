// Package errs has the errors that several parts of a node return. It never decides which one
// applies.
package errs
