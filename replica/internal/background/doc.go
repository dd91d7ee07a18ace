// Package background runs the goroutines of a node, and has the helpers with which they wait and
// report lasting problems. It knows nothing about a farm.
package background
