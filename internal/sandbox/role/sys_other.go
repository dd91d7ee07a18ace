//go:build !linux || !(amd64 || arm64) || portable

package role

// sys_linux.go explains these declarations. This system can neither rename a process nor mark a
// range of descriptors.

const descriptorFolder = "/dev/fd"

func nameProcess(string) {}

func closeOnExecFrom(int) bool { return false }
