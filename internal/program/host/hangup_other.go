//go:build !linux

package host

// hasHungUp is never called, because programs run only on Linux.
func hasHungUp() bool { return false }
