//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"
)

// attributeChanges are the system calls that change extended attributes, which include access
// lists. The Broker makes each call for the confined process, with the arguments that it reads from
// that process. Only commands can make these calls. Their broker has no capabilities, so the kernel
// permits it no more than it would permit the command.
var attributeChanges = []fileChange{
	{unix.SYS_SETXATTR, byPath, noFlags, setAttribute},
	{unix.SYS_LSETXATTR, byLink, noFlags, setAttribute},
	{unix.SYS_FSETXATTR, byDescriptor, noFlags, setAttribute},
	{unix.SYS_REMOVEXATTR, byPath, noFlags, removeAttribute},
	{unix.SYS_LREMOVEXATTR, byLink, noFlags, removeAttribute},
	{unix.SYS_FREMOVEXATTR, byDescriptor, noFlags, removeAttribute},
}

// maxAttributeBytes is the kernel's limit for the value of an attribute.
const maxAttributeBytes = 64 << 10

// setAttribute carries out setxattr.
func setAttribute(t target, args []uint64) error {
	nameAddress, valueAddress, size, flags := args[0], args[1], args[2], args[3]
	name, err := t.readString(nameAddress)
	if err != nil {
		return err
	}
	if size > maxAttributeBytes {
		return unix.E2BIG
	}
	value, err := t.readAll(valueAddress, int(size))
	if err != nil {
		return err
	}
	err = unix.Setxattr(t.path, name, value, int(int32(flags)))
	if errors.Is(err, unix.EINVAL) && strings.HasPrefix(name, "system.") { // an access list with an unknown user or group
		t.broker.recordDeviation(OtherOwner)
	}
	return err
}

// removeAttribute carries out removexattr, whose argument is the address of the name.
func removeAttribute(t target, args []uint64) error {
	name, err := t.readString(args[0])
	if err != nil {
		return err
	}
	return unix.Removexattr(t.path, name)
}
