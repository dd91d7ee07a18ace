//go:build !amd64

package rtype

// wordEntry returns 0, because all calls from native code use package reflect on this processor.
func wordEntry() uintptr { return 0 }
