//go:build !amd64 && !arm64

package host

import "syscall"

func lstat(path string, s *syscall.Stat_t) (ok bool) { return syscall.Lstat(path, s) == nil }

func fstat(fd int, s *syscall.Stat_t) (ok bool) { return syscall.Fstat(fd, s) == nil }
