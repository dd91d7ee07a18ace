//go:build !linux

package consensus

// freeUnused does nothing. Only on Linux does it free the disk space of the zeros at the end of a
// file.
func freeUnused(string) error { return nil }
