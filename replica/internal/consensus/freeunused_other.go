//go:build !linux

package consensus

// freeUnused does nothing, because only Linux supports it.
func freeUnused(string) error { return nil }
