//go:build linux && (amd64 || arm64)

package restrict

import (
	"errors"
	"fmt"
	"syscall"
)

// Plan is the confinement of one program.
type Plan struct {
	Denied Rights
	Paths  []Path // the exceptions from Denied
	Filter []syscall.SockFilter
}

// Path is a file or a folder that a program can reach.
type Path struct {
	Name   string
	Access uint64
	Kind   PathKind
}

// PathKind is the way in which a path is opened.
type PathKind byte

// The kinds of paths. The rule for a file lasts only while somebody keeps the file open: an
// automounter could remove its file system, and 9p could replace its inode.
const (
	Required   PathKind = iota // the path must exist
	Optional                   // the path may be missing, because systems differ
	Executable                 // the file stays open until the program runs
	Lasting                    // the path has no links, and stays open because the program inherits a descriptor
)

// Enter confines the calling thread, which must then replace this process with the executable. It
// returns the listener of its seccomp filter. On that descriptor a confine.Broker has to permit the
// exec and each new thread.
func (p Plan) Enter() (listener int, err error) {
	rules, err := NewRuleset(p.Denied)
	if err != nil {
		return 0, err
	}
	defer rules.Close()
	for _, path := range p.Paths {
		if err := rules.allowPath(path); err != nil {
			return 0, err
		}
	}
	if err := rules.EnterUnprivileged(); err != nil {
		return 0, err
	}
	return Listen(p.Filter)
}

func (r *Ruleset) allowPath(path Path) error {
	switch path.Kind {
	case Optional:
		_ = r.Allow(path.Name, path.Access)
		return nil
	case Lasting:
		return r.allowLasting(path)
	case Executable:
		// The descriptor stays open until the exec closes it. AllowAll below reports any error.
		_, _ = syscall.Open(path.Name, openPath|syscall.O_CLOEXEC, 0)
	}
	return r.AllowAll(path.Access, path.Name)
}

// allowLasting permits a path, and leaves a descriptor of it open for the program.
func (r *Ruleset) allowLasting(path Path) error {
	fd, err := OpenReal(path.Name, syscall.O_DIRECTORY) // the flag triggers an automounter
	if errors.Is(err, syscall.ENOTDIR) {
		fd, err = OpenReal(path.Name, 0)
	}
	if errors.Is(err, syscall.ELOOP) {
		return fmt.Errorf("a link has replaced %s or a folder above it: restore the folder, or start the worker again", path.Name)
	}
	if err == nil {
		err = keepOnExec(fd)
	}
	if err == nil {
		err = r.AllowOpen(fd, path.Access)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Name, err)
	}
	return nil
}

func keepOnExec(fd int) error {
	if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(fd), syscall.F_SETFD, 0); errno != 0 {
		return errno
	}
	return nil
}
