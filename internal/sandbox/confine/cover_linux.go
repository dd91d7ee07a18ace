//go:build linux && (amd64 || arm64)

package confine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// CoverAttr returns the attributes for starting a child that can call Cover: the child gets its own
// session and mount namespace. Unless the user is root, it also needs a user namespace, in which
// all other users and groups appear as nobody. Many systems forbid these namespaces, and the child
// then fails to start.
func CoverAttr() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWNS}
	if user, group := os.Geteuid(), os.Getegid(); user != 0 {
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: user, HostID: user, Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: group, HostID: group, Size: 1}}
		attr.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
	}
	return attr
}

// Cover protects existing paths with mounts. In contrast to CommandRules, this leaves the folders
// above them fully usable. Only a process that was started with CoverAttr may call it. Landlock
// keeps commands from changing the mounts.
//
// A path in the list hidden is covered by an empty folder, or by a device that cannot be opened. A
// path in readOnly is mounted on itself, read-only. A file in the list copied is replaced by a
// read-only copy that belongs to this user; such a file must not be hidden.
//
// At least one hidden path must be a folder, because Cover uses hidden folders as scratch mount
// points before it covers them.
func Cover(hidden, readOnly, copied []string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil { // keeps the new mounts inside this namespace
		return fmt.Errorf("mount: %w", err)
	}
	for _, path := range readOnly {
		if err := bindReadOnly(path, path); err != nil {
			return fmt.Errorf("mount %s: %w", path, err)
		}
	}
	// Hidden files are covered at once. Hidden folders first serve as scratch mount points.
	var folders []string
	for _, path := range longestFirst(hidden) {
		if st, err := os.Stat(path); err == nil && st.IsDir() {
			folders = append(folders, path)
		} else if err := bindReadOnly(os.DevNull, path); err != nil { // a hidden file
			return fmt.Errorf("mount %s: %w", path, err)
		}
	}
	if len(folders) == 0 {
		return errors.New("mount: no folder is hidden")
	}
	if err := coverWithCopies(copied, folders[0]); err != nil {
		return err
	}
	for i, path := range folders {
		// pinFolders leaves a copy of the whole tree in a folder. It takes the last folder, so that
		// all other covers exist by then, and mountEmpty hides the copy right away.
		if i == len(folders)-1 {
			if err := pinFolders(slices.Concat(hidden, readOnly), path); err != nil {
				return err
			}
		}
		if err := mountEmpty(path); err != nil {
			return fmt.Errorf("mount %s: %w", path, err)
		}
	}
	return nil
}

// coverWithCopies shows a copy in the place of each file. It writes the copies to a tmpfs, which it
// mounts for a moment on the scratch folder.
func coverWithCopies(files []string, scratch string) error {
	if len(files) == 0 {
		return nil
	}
	if err := unix.Mount("farm", scratch, "tmpfs", 0, "mode=700,size=8m"); err != nil {
		return fmt.Errorf("mount %s: %w", scratch, err)
	}
	for i, path := range files {
		copied := filepath.Join(scratch, strconv.Itoa(i))
		if content, err := os.ReadFile(path); err == nil && os.WriteFile(copied, content, 0o444) == nil {
			_ = bindReadOnly(copied, path) // without the copy, only the tools that check the owner of this file fail
		}
	}
	return os.NewSyscallError("umount", unix.Unmount(scratch, unix.MNT_DETACH))
}

// longestFirst sorts paths so that each comes before the folders above it, and drops duplicates.
func longestFirst(paths []string) []string {
	byLength := func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) }
	return slices.Compact(slices.SortedFunc(slices.Values(paths), byLength))
}

// mountEmpty covers a folder with one that nobody can enter.
func mountEmpty(path string) error {
	return unix.Mount("farm", path, "tmpfs", unix.MS_RDONLY, "mode=0,size=4k")
}

// bindReadOnly mounts a file read-only at a path. If the file is a device, it cannot be opened
// there.
func bindReadOnly(file, path string) error {
	if err := unix.Mount(file, path, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	return unix.MountSetattr(unix.AT_FDCWD, path, 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NODEV})
}

// pinFolders keeps a command from renaming the folders above the paths, and putting other folders
// in their place. The kernel refuses to rename a folder that is a mount point anywhere in the mount
// namespace. A mount on the folder itself would hide its content, so pinFolders binds a second view
// of the whole tree to the scratch folder, and mounts on the folders in that view. The caller must
// then cover the view.
func pinFolders(paths []string, scratch string) error {
	var folders []string
	for _, path := range paths {
		for path = filepath.Dir(path); path != "/"; path = filepath.Dir(path) {
			if !WithinAny(path, paths) {
				folders = append(folders, path)
			}
		}
	}
	if err := unix.Mount("/", scratch, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mount %s: %w", scratch, err)
	}
	for _, folder := range longestFirst(folders) {
		if err := mountEmpty(scratch + folder); err != nil {
			return fmt.Errorf("mount %s: %w", folder, err)
		}
	}
	return nil
}
