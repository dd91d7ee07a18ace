//go:build !linux

package host

// openFiles returns 0, because programs run only on Linux. Other systems compile this package for the user's tests.
func openFiles() int { return 0 }
