//go:build !linux

package confine

import (
	"os"
	"syscall"
)

// ChildAttr returns attributes that give a child its own session and process group.
func ChildAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// Self reports the measures of the Linux version as denied.
func Self(_, _ int64) (denied []string) {
	const why = ": not on this system"
	return []string{"rlimits" + why, "no_new_privs" + why, "landlock" + why, "seccomp" + why}
}

// Thread has no resources on this system.
type Thread struct{}

// EnterThread does nothing on this system.
func EnterThread(string) (*Thread, error) { return &Thread{}, nil }

// Close does nothing on this system.
func (t *Thread) Close() {}

// LastInherited returns last, the highest descriptor that a child needs.
func (t *Thread) LastInherited(last int) int { return last }

// LowerPriority does nothing on this system.
func LowerPriority(*os.Process) {}

// SetDataLimit does nothing on this system.
func SetDataLimit(*os.Process, uint64) error { return nil }

// DataLimit returns memory, which this system does not enforce.
func DataLimit(memory int64, _ int) uint64 { return uint64(memory) }
