// Package web is the HTTP listener of a node, with its probes, metrics and pages. It never reads
// the state, and leaves decisions about tokens to package security.
package web
