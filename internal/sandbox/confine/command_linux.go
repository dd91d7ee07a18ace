//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// adjustment is a system call that changes another process.
type adjustment struct {
	call uint32
	pid  uint32      // index of the argument with the process
	only []condition // without these, the call names a group or all processes of a user
}

var adjustments = []adjustment{
	{unix.SYS_PRLIMIT64, 0, nil}, {unix.SYS_SCHED_SETAFFINITY, 0, nil}, {unix.SYS_SCHED_SETSCHEDULER, 0, nil},
	{unix.SYS_SCHED_SETPARAM, 0, nil}, {unix.SYS_SCHED_SETATTR, 0, nil},
	{unix.SYS_SETPRIORITY, 1, []condition{arg(0).is(unix.PRIO_PROCESS)}},
	{unix.SYS_IOPRIO_SET, 1, []condition{arg(0).is(1)}}, // IOPRIO_WHO_PROCESS
}

// commandFilter returns a filter that permits all calls except those that would get around Landlock.
func commandFilter(landlock int) filter {
	f := newFilter()
	if landlock < truncateLandlock {
		f.guardTruncation()
	}
	if landlock < signalLandlock {
		f.askForSignals(uint32(unix.Getpgrp()))
	}
	f.askForChanges()
	f.answerIf(allow, unix.SYS_PRLIMIT64, arg(2).is(0), arg(2).upperHalf().is(0)) // reads a limit
	for _, a := range adjustments {
		f.answerIf(allow, a.call, append([]condition{arg(a.pid).is(0)}, a.only...)...)
		f.answerIf(ask, a.call, a.only...)
		f.answer(fail(unix.EPERM), a.call)
	}
	// Attributes can contain access lists. Tools cope with a file system that has none.
	f.answer(fail(unix.EOPNOTSUPP), unix.SYS_SETXATTR, unix.SYS_LSETXATTR, unix.SYS_FSETXATTR, unix.SYS_SETXATTRAT,
		unix.SYS_REMOVEXATTR, unix.SYS_LREMOVEXATTR, unix.SYS_FREMOVEXATTR, unix.SYS_REMOVEXATTRAT)
	f.answer(fail(unix.ENOSYS), unix.SYS_IO_URING_SETUP) // its operations pass no filter
	return f.otherwise(allow)
}

// EnterSupervision confines the calling thread and all that it starts. They lose all capabilities, and can inspect only each
// other. If the kernel can ensure it, they can also signal only each other. maxLandlock is as in ProgramRules.
func EnterSupervision(maxLandlock int) error {
	version, err := needLandlock(maxLandlock)
	if err != nil {
		return err
	}
	// Every set of rules forbids moves between folders unless it permits them.
	rules, err := newScopedRuleset(landlockFS2, version)
	if err != nil {
		return err
	}
	defer rules.close()
	if err := rules.allowAll(landlockFS2, "/"); err != nil {
		return err
	}
	return enter(rules)
}

// newScopedRuleset returns a set that takes away these rights and signals to strangers, as far as the version can.
func newScopedRuleset(rights uint64, version int) (*ruleset, error) {
	denied := unix.LandlockRulesetAttr{Handled_access_fs: rights & allRights(version).Handled_access_fs}
	if version >= signalLandlock {
		denied.Scoped = unix.LANDLOCK_SCOPE_SIGNAL
	}
	return newRuleset(denied)
}

// commandRights are the rights that a command has only outside the protected paths. It can list all folders.
const commandRights = (landlockFS1 | landlockFS2 | landlockFS3) &^ (unix.LANDLOCK_ACCESS_FS_READ_DIR | unix.LANDLOCK_ACCESS_FS_EXECUTE)

// CommandRules lets a command reach all files except some.
//
// Landlock can only permit a folder with all that it contains. The rules therefore permit each entry beside the way
// from the root to a protected path. In the folders on that way, a command cannot create, remove or rename entries.
type CommandRules struct {
	Hidden, ReadOnly []string // real paths
	MaxLandlock      int      // as in ProgramRules

	// These describe the folders at the last call of Enter.
	own    []identity
	stamps map[string]stamp // of those on the ways
}

// identity tells files apart.
type identity struct {
	major, minor uint32
	inode        uint64
}

// stamp changes with the entries of a folder.
type stamp struct {
	identity
	changed unix.StatxTimestamp
}

// stampOf returns the stamp of a path or, if that is empty, of the descriptor. It never waits for a file server.
func stampOf(fd int, path string) stamp {
	var st unix.Statx_t
	_ = unix.Statx(fd, path, unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_INO|unix.STATX_CTIME, &st) // a missing file has the zero stamp
	return stamp{identity{st.Dev_major, st.Dev_minor, st.Ino}, st.Ctime}
}

// Enter confines the calling thread and all that it starts. They also reach the own folders, and can signal only each
// other. It returns the listener for a Broker. The thread itself must not send signals, which the Go runtime does unless it
// has the setting asyncpreemptoff.
func (c *CommandRules) Enter(own []string) (listener int, err error) {
	version, err := needLandlock(c.MaxLandlock)
	if err != nil {
		return 0, err
	}
	set, err := newScopedRuleset(commandRights, version)
	if err != nil {
		return 0, err
	}
	defer set.close()
	c.own, c.stamps = identities(own), map[string]stamp{}
	if err := errors.Join(c.allowSurroundings(set), set.allowAll(commandRights, own...)); err != nil {
		return 0, fmt.Errorf("landlock: %w", err)
	}
	if err := enter(set); err != nil {
		return 0, err
	}
	return commandFilter(version).listen()
}

// Current reports whether the thread that has last called Enter would get the same rules now. That thread must still exist.
func (c *CommandRules) Current(own []string) bool {
	for path, then := range c.stamps {
		if stampOf(unix.AT_FDCWD, path) != then {
			return false
		}
	}
	return slices.Equal(identities(own), c.own)
}

func identities(paths []string) (list []identity) {
	for _, path := range paths {
		list = append(list, stampOf(unix.AT_FDCWD, path).identity)
	}
	return list
}

func (c *CommandRules) allowSurroundings(set *ruleset) error {
	hidden := func(path string) bool {
		return slices.ContainsFunc(c.Hidden, func(h string) bool { return Within(path, h) })
	}
	var ways []string
	// A rule applies to a file under all its names, so these are compared instead of paths.
	excluded := map[identity]bool{}
	for _, path := range slices.Concat(c.Hidden, c.ReadOnly) {
		excluded[stampOf(unix.AT_FDCWD, path).identity] = true
		for path != "/" {
			path = filepath.Dir(path)
			if !slices.Contains(ways, path) && !hidden(path) {
				ways = append(ways, path)
			}
		}
	}
	if len(c.Hidden)+len(c.ReadOnly) == 0 {
		return set.allowAll(commandRights, "/")
	}
	for _, folder := range ways {
		s := stampOf(unix.AT_FDCWD, folder)
		excluded[s.identity] = true
		const clockStep = 20 * time.Millisecond // a second change within it can leave the same time
		if time.Since(time.Unix(s.changed.Sec, int64(s.changed.Nsec))).Abs() < clockStep {
			s.changed.Sec = 0
		}
		c.stamps[folder] = s
	}
	for _, folder := range ways {
		entries, _ := os.ReadDir(folder) // what cannot be listed stays out of reach
		for _, e := range entries {
			path := filepath.Join(folder, e.Name())
			if e.Type() == os.ModeSymlink || hidden(path) || slices.Contains(ways, path) || slices.Contains(c.ReadOnly, path) {
				continue
			}
			if fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err == nil {
				if !excluded[stampOf(fd, "").identity] {
					_ = set.allowOpen(fd, commandRights) // Landlock refuses the files of some special file systems
				}
				_ = unix.Close(fd)
			}
		}
	}
	for _, path := range c.ReadOnly {
		if !hidden(path) {
			_ = set.allow(path, unix.LANDLOCK_ACCESS_FS_READ_FILE) // it may have been removed
		}
	}
	return nil
}
