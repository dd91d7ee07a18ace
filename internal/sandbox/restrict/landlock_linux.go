package restrict

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"unsafe"
)

// Constants of Linux that package syscall lacks.
const (
	sysOpenat2       = 437
	sysCreateRuleset = 444
	sysAddRule       = 445
	sysRestrictSelf  = 446

	workingFolder     = -100     // AT_FDCWD
	openPath          = 0x200000 // O_PATH
	resolveNoSymlinks = 4        // RESOLVE_NO_SYMLINKS
	rulePathBeneath   = 1        // LANDLOCK_RULE_PATH_BENEATH

	// fileRights are the rights that apply to a single file: execute, write, read, truncate and
	// ioctl.
	fileRights = 1<<0 | 1<<1 | 1<<2 | 1<<14 | 1<<15
)

// Rights is struct landlock_ruleset_attr. Kernels accept the fields that they do not know if these
// are zero.
type Rights struct{ Files, Network, Scopes uint64 }

// Ruleset lists the exceptions from the rights that Landlock takes away.
type Ruleset struct {
	fd     int
	denied uint64 // rights for files
}

// NewRuleset returns a set without exceptions.
func NewRuleset(denied Rights) (*Ruleset, error) {
	fd, _, errno := syscall.Syscall(sysCreateRuleset, uintptr(unsafe.Pointer(&denied)), unsafe.Sizeof(denied), 0)
	if errno != 0 {
		return nil, fmt.Errorf("landlock: %w", errno)
	}
	return &Ruleset{fd: int(fd), denied: denied.Files}, nil
}

// Enter applies the rules to the calling thread, which must have no_new_privs, and to all that it
// starts.
func (r *Ruleset) Enter() error {
	if _, _, errno := syscall.Syscall(sysRestrictSelf, uintptr(r.fd), 0, 0); errno != 0 {
		return fmt.Errorf("landlock: %w", errno)
	}
	return nil
}

// Close releases the set. Threads that have entered it stay confined.
func (r *Ruleset) Close() { _ = syscall.Close(r.fd) }

// Allow permits access to a file, or to everything in a folder.
func (r *Ruleset) Allow(path string, access uint64) error {
	fd, err := syscall.Open(path, openPath|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	return r.AllowOpen(fd, access)
}

// AllowAll is Allow for several paths. Its error names the path.
func (r *Ruleset) AllowAll(access uint64, paths ...string) error {
	for _, path := range paths {
		if err := r.Allow(path, access); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// AllowOpen is like Allow for a descriptor. If the descriptor names a file, it leaves out the
// rights for folders.
func (r *Ruleset) AllowOpen(fd int, access uint64) error {
	rule := struct { // struct landlock_path_beneath_attr
		access uint64
		parent int32
	}{access: access & r.denied, parent: int32(fd)}
	_, _, errno := syscall.Syscall6(sysAddRule, uintptr(r.fd), rulePathBeneath, uintptr(unsafe.Pointer(&rule)), 0, 0, 0)
	switch {
	case errno == syscall.EINVAL && access&^fileRights != 0: // fd is no folder
		return r.AllowOpen(fd, access&fileRights)
	case errno != 0:
		return errno
	}
	return nil
}

// OpenReal returns a descriptor that only names the file at a real path. It returns ELOOP if the
// path has a link, because a command can have put one in the place of a granted folder. With the
// flag O_DIRECTORY, an automounter mounts the folder first.
func OpenReal(path string, flags int) (int, error) {
	flags |= openPath | syscall.O_CLOEXEC
	fd, err := openWithoutLinks(path, flags)
	if !errors.Is(err, syscall.ENOSYS) {
		return fd, err
	}
	// The setting RestrictSUIDSGID of systemd forbids openat2. So follow the links, and check
	// afterwards that there were none.
	if fd, err = syscall.Open(path, flags, 0); err != nil {
		return 0, err
	}
	if opened, _ := os.Readlink(DescriptorPath(fd)); opened != path {
		_ = syscall.Close(fd)
		return 0, syscall.ELOOP
	}
	return fd, nil
}

func openWithoutLinks(path string, flags int) (int, error) {
	name, err := syscall.BytePtrFromString(path)
	if err != nil {
		return 0, err
	}
	how := struct{ flags, mode, resolve uint64 }{flags: uint64(flags), resolve: resolveNoSymlinks}
	folder := workingFolder // a negative constant cannot be converted
	fd, _, errno := syscall.Syscall6(sysOpenat2, uintptr(folder), uintptr(unsafe.Pointer(name)), uintptr(unsafe.Pointer(&how)), unsafe.Sizeof(how), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// DescriptorPath returns a path that leads to an open file.
func DescriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }
