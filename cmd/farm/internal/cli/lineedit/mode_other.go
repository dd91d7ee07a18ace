//go:build !linux

package lineedit

// hideTyping does nothing. On this system, input between two lines appears twice.
func hideTyping(int) error { return nil }
