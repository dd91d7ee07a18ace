//go:build amd64 || arm64

package rtype

// firstEntry returns the address of the first method entry. The entries are assembly stubs of
// entrySize bytes, and entry i calls the function value methodFuncs[i].
func firstEntry() uintptr
