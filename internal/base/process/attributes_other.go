//go:build unix && !linux

package process

import "syscall"

// ChildAttr returns attributes that give a child its own process group. On this system the child
// survives a parent that is killed.
func ChildAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// PreventCoreDumps limits the size of core dumps to 0.
func PreventCoreDumps() error { return syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) }
