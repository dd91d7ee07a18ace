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

	"farm/internal/sandbox/restrict"
)

// commandRights are the rights that a command has only outside the protected paths. It can list all
// folders.
const commandRights = (landlockFS1 | landlockFS2 | landlockFS3) &^ (unix.LANDLOCK_ACCESS_FS_READ_DIR | unix.LANDLOCK_ACCESS_FS_EXECUTE)

// MaxHeld is the greatest number of files that CommandRules keeps open.
const MaxHeld = 512

// CommandRules lets a command reach all files except some.
//
// Landlock can only permit a folder with all that it contains. So the rules follow the way from the
// root to each protected path, and permit every other entry of the folders on that way. To hide
// /home/a/.farm, they permit the entries of / except home, those of /home except a, and those of
// /home/a except .farm. In these three folders, a command cannot create, remove or rename entries.
//
// A rule belongs to a file, not to its path, so it ends when another file or a mount takes the
// place.
type CommandRules struct {
	Hidden, ReadOnly []string // real paths
	MaxLandlock      int      // as in ProgramRules

	// These describe the files at the last call of Enter.
	access  Access
	folders []identity        // of access.Own and access.Granted
	stamps  map[string]stamp  // of the folders above the protected paths
	mounts  map[string]uint64 // mount IDs of the permitted paths
	watch   *mountWatch
	held    []int // files that stay open, so that their rules last
}

// identity tells files apart.
type identity struct {
	major, minor uint32
	inode        uint64
}

// A stamp is the state of a folder. It changes when an entry is added, removed or renamed, and when
// another folder or a mount takes the place.
type stamp struct {
	identity
	mount   uint64
	changed unix.StatxTimestamp
}

// stampOf returns the stamp of a path or, if that is empty, of the descriptor. It never waits for a
// file server.
func stampOf(fd int, path string) stamp {
	const (
		flags  = unix.AT_EMPTY_PATH | unix.AT_STATX_DONT_SYNC | unix.AT_NO_AUTOMOUNT
		fields = unix.STATX_INO | unix.STATX_CTIME | unix.STATX_MNT_ID | unix.STATX_MNT_ID_UNIQUE
	)
	var st unix.Statx_t
	_ = unix.Statx(fd, path, flags, fields, &st) // a missing file has the zero stamp
	return stamp{identity{st.Dev_major, st.Dev_minor, st.Ino}, st.Mnt_id, st.Ctime}
}

func identities(paths ...[]string) (list []identity) {
	for _, path := range slices.Concat(paths...) {
		list = append(list, stampOf(unix.AT_FDCWD, path).identity)
	}
	return list
}

func identitySet(paths ...[]string) map[identity]bool {
	set := map[identity]bool{}
	for _, id := range identities(paths...) {
		set[id] = true
	}
	return set
}

// Enter confines the calling thread and all that it starts. They can signal only each other. It
// returns the listener for a Broker. The thread itself must not send signals, which the Go runtime
// does unless it has the setting asyncpreemptoff. The caller must call Release when the thread
// ends, and also after an error.
func (c *CommandRules) Enter(access Access) (listener int, err error) {
	version, err := needLandlock(c.MaxLandlock)
	if err != nil {
		return 0, err
	}
	set, err := newScopedRuleset(commandRights, version)
	if err != nil {
		return 0, err
	}
	defer set.Close()
	for _, folder := range slices.Concat(access.Own, access.Granted) {
		if fd, err := restrict.OpenReal(folder, unix.O_DIRECTORY); err == nil {
			c.hold(fd)
		}
	}
	if c.watch, err = watchMounts(); err != nil {
		return 0, err
	}
	c.access = access
	c.folders = identities(access.Own, access.Granted)
	c.stamps = map[string]stamp{}
	c.mounts = map[string]uint64{}
	if err := errors.Join(c.allowSurroundings(set), set.AllowAll(commandRights, access.Own...)); err != nil {
		return 0, fmt.Errorf("landlock: %w", err)
	}
	if err := set.EnterUnprivileged(); err != nil {
		return 0, err
	}
	return restrict.Listen(commandFilter(version))
}

// hold takes a descriptor, and keeps it until Release. The rule for an open file lasts: an
// automounter does not remove its file system, and 9p does not replace its inode.
func (c *CommandRules) hold(fd int) {
	if len(c.held) == MaxHeld {
		_ = unix.Close(fd)
		return
	}
	c.held = append(c.held, fd)
}

// Release closes the files that Enter has opened.
func (c *CommandRules) Release() {
	for _, fd := range c.held {
		_ = unix.Close(fd)
	}
	c.held = nil
	if c.watch != nil {
		c.watch.close()
		c.watch = nil
	}
}

// Current reports whether the thread that has last called Enter would get the same rules now. That
// thread must still exist.
func (c *CommandRules) Current(access Access) bool {
	if !c.access.sameGrants(access) || c.watch.changed() {
		return false
	}
	for path, then := range c.stamps {
		if stampOf(unix.AT_FDCWD, path) != then {
			return false
		}
	}
	return slices.Equal(identities(access.Own, access.Granted), c.folders)
}

// Remounted returns a folder that has lost its rule since Enter because another file system is
// there now, or "".
func (c *CommandRules) Remounted() string {
	if c.watch == nil || !c.watch.changed() {
		return ""
	}
	for path, then := range c.mounts {
		if now := stampOf(unix.AT_FDCWD, path).mount; now != then && now != 0 {
			return path
		}
	}
	return ""
}

// allowSurroundings permits all files outside the protected paths. Inside them, it permits reading
// the read-only paths, and changing the writable ones.
func (c *CommandRules) allowSurroundings(set *restrict.Ruleset) error {
	protected := slices.Concat(c.Hidden, c.ReadOnly, c.access.ReadOnly)
	if len(protected) == 0 {
		return set.AllowAll(commandRights, "/")
	}
	ways := Ways(protected)
	// A rule applies to a file under all its names, so identities are compared instead of paths.
	excluded := identitySet(protected, ways)
	for _, folder := range ways {
		s := stampOf(unix.AT_FDCWD, folder)
		const clockStep = 20 * time.Millisecond // a second change within it can leave the same time
		if time.Since(time.Unix(s.changed.Sec, int64(s.changed.Nsec))).Abs() < clockStep {
			s.changed.Sec = 0 // so that Current finds a difference
		}
		c.stamps[folder] = s
	}
	for _, folder := range ways {
		c.allowEntries(set, folder, slices.Concat(protected, ways), excluded)
	}
	aroundHidden := identitySet(c.Hidden, Ways(c.Hidden))
	for _, path := range slices.Concat(c.ReadOnly, c.access.ReadOnly) {
		c.allowApart(set, path, unix.LANDLOCK_ACCESS_FS_READ_FILE, aroundHidden)
	}
	for _, path := range c.access.Writable {
		c.allowApart(set, path, commandRights, excluded)
	}
	return nil
}

// allowEntries permits the entries of a folder, except for links and for entries with one of the
// given paths or identities.
func (c *CommandRules) allowEntries(set *restrict.Ruleset, folder string, paths []string, excluded map[identity]bool) {
	entries, _ := os.ReadDir(folder) // what cannot be listed stays out of reach
	forgetful := forgetsInodes(folder)
	for _, e := range entries {
		path := filepath.Join(folder, e.Name())
		if e.Type() == os.ModeSymlink || slices.Contains(paths, path) {
			continue
		}
		fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		if s := stampOf(fd, ""); !excluded[s.identity] {
			_ = set.AllowOpen(fd, commandRights) // Landlock refuses the files of some special file systems
			c.mounts[path] = s.mount
		}
		if forgetful {
			c.hold(fd)
		} else {
			_ = unix.Close(fd)
		}
	}
}

// allowApart gives rights to a real path, unless that is hidden or has one of the identities.
func (c *CommandRules) allowApart(set *restrict.Ruleset, path string, rights uint64, excluded map[identity]bool) {
	if WithinAny(path, c.Hidden) {
		return
	}
	fd, err := restrict.OpenReal(path, 0)
	if err != nil {
		return // it may have been removed
	}
	if s := stampOf(fd, ""); !excluded[s.identity] {
		_ = set.AllowOpen(fd, rights) // as in allowEntries
		c.mounts[path] = s.mount
	}
	c.hold(fd)
}
