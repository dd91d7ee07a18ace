//go:build !linux || !(amd64 || arm64) || portable

package role

const descriptorFolder = "/dev/fd"

func nameProcess(string) {}

func closeOnExecFrom(int) bool { return false }
