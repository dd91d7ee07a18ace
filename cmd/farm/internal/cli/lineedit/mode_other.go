//go:build !linux

package lineedit

// disableEcho does nothing. On this system, input between two lines appears twice.
func disableEcho(int) error { return nil }
