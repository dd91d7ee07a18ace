//go:build amd64 || arm64

package rtype

// firstEntry returns the address of the first method entry.
func firstEntry() uintptr
