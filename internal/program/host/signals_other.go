//go:build !linux || !(amd64 || arm64)

package host

// ignoresStops leaves the question to the worker.
func ignoresStops() bool { return false }
