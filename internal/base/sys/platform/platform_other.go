//go:build !linux

package platform

import (
	"errors"
	"os"
	"syscall"
)

// ChildAttr returns attributes that give a child its own process group. On this system the child
// survives a parent that is killed.
func ChildAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// SyncData writes a file to disk.
func SyncData(f *os.File) error { return f.Sync() }

// MountMemory returns errors.ErrUnsupported.
func MountMemory(string, string, int) error { return errors.ErrUnsupported }

// Unmount returns errors.ErrUnsupported.
func Unmount(string) error { return errors.ErrUnsupported }

// PreventCoreDumps limits the size of core dumps to 0.
func PreventCoreDumps() error { return syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) }
