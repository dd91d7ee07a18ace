//go:build !amd64 && !arm64

package rtype

// firstEntry returns 0, because this processor has no method entries. See Supported.
func firstEntry() uintptr { return 0 }
