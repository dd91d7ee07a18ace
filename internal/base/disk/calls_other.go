//go:build !linux

package disk

import (
	"errors"
	"os"
)

// SyncData writes a file to disk.
func SyncData(f *os.File) error { return f.Sync() }

// MountMemory returns errors.ErrUnsupported.
func MountMemory(string, string, int) error { return errors.ErrUnsupported }

// Unmount returns errors.ErrUnsupported.
func Unmount(string) error { return errors.ErrUnsupported }
