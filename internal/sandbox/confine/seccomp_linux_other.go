//go:build linux && !amd64 && !arm64

package confine

import "errors"

// installFilter fails, because this package does not know the system calls of this
// architecture.
func installFilter() error { return errors.New("seccomp: not on this architecture") }
