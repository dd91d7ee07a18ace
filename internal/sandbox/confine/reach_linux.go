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
// place. Enter therefore records the state of the files, and Current tells whether the next command
// can reuse the confined thread.
type CommandRules struct {
	Hidden, ReadOnly []string // real paths
	MaxLandlock      int      // as in ProgramRules

	// These describe the files at the last call of Enter.
	access       Access
	folders      []fileID             // of access.Own and access.Granted
	folderStates map[string]fileState // of the folders above the protected paths
	mounts       map[string]uint64    // mount IDs of the permitted paths
	watch        *mountWatch
	held         []int // files that stay open, so that their rules last
}

// fileID tells files apart.
type fileID struct {
	major, minor uint32 // of the device
	inode        uint64
}

// fileState shows whether a path has changed. The state of a folder changes when an entry is added,
// removed or renamed, and when another folder or a mount takes the place.
type fileState struct {
	fileID
	mount   uint64
	changed unix.StatxTimestamp // ctime
}

// stateOf returns the state of a path or, if that is empty, of the descriptor. It never waits for a
// file server.
func stateOf(fd int, path string) fileState {
	const (
		flags  = unix.AT_EMPTY_PATH | unix.AT_STATX_DONT_SYNC | unix.AT_NO_AUTOMOUNT
		fields = unix.STATX_INO | unix.STATX_CTIME | unix.STATX_MNT_ID | unix.STATX_MNT_ID_UNIQUE
	)
	var st unix.Statx_t
	_ = unix.Statx(fd, path, flags, fields, &st) // a missing file has the zero state
	id := fileID{major: st.Dev_major, minor: st.Dev_minor, inode: st.Ino}
	return fileState{fileID: id, mount: st.Mnt_id, changed: st.Ctime}
}

func identities(paths ...[]string) (list []fileID) {
	for _, path := range slices.Concat(paths...) {
		list = append(list, stateOf(unix.AT_FDCWD, path).fileID)
	}
	return list
}

func fileIDSet(paths ...[]string) map[fileID]bool {
	set := map[fileID]bool{}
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
	version, err := usableLandlock(c.MaxLandlock)
	if err != nil {
		return 0, err
	}
	rules, err := newScopedRuleset(commandRights, version)
	if err != nil {
		return 0, err
	}
	defer rules.Close()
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
	c.folderStates = map[string]fileState{}
	c.mounts = map[string]uint64{}
	if err := errors.Join(c.allowUnprotected(rules), rules.AllowAll(commandRights, access.Own...)); err != nil {
		return 0, fmt.Errorf("landlock: %w", err)
	}
	if err := rules.EnterUnprivileged(); err != nil {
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
	for path, atEnter := range c.folderStates {
		if stateOf(unix.AT_FDCWD, path) != atEnter {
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
	for path, atEnter := range c.mounts {
		if now := stateOf(unix.AT_FDCWD, path).mount; now != atEnter && now != 0 { // 0: the file is missing
			return path
		}
	}
	return ""
}

// allowUnprotected permits all files outside the protected paths. Inside them, it permits reading
// the read-only paths, and changing the writable ones.
func (c *CommandRules) allowUnprotected(rules *restrict.Ruleset) error {
	protected := slices.Concat(c.Hidden, c.ReadOnly, c.access.ReadOnly)
	if len(protected) == 0 {
		return rules.AllowAll(commandRights, "/")
	}
	ancestors := Ways(protected)
	// A rule applies to a file under all its names, so identities are compared instead of paths.
	excluded := fileIDSet(protected, ancestors)
	for _, folder := range ancestors {
		state := stateOf(unix.AT_FDCWD, folder)
		// File times are coarse, so a second change soon after the first can leave the same time.
		const clockStep = 20 * time.Millisecond
		if time.Since(time.Unix(state.changed.Sec, int64(state.changed.Nsec))).Abs() < clockStep {
			state.changed.Sec = 0 // so that Current finds a difference
		}
		c.folderStates[folder] = state
	}
	for _, folder := range ancestors {
		c.allowEntries(rules, folder, slices.Concat(protected, ancestors), excluded)
	}
	hiddenAndAbove := fileIDSet(c.Hidden, Ways(c.Hidden))
	for _, path := range slices.Concat(c.ReadOnly, c.access.ReadOnly) {
		c.allowSingle(rules, path, unix.LANDLOCK_ACCESS_FS_READ_FILE, hiddenAndAbove)
	}
	for _, path := range c.access.Writable {
		c.allowSingle(rules, path, commandRights, excluded)
	}
	return nil
}

// allowEntries permits the entries of a folder, except for links and for entries with one of the
// given paths or identities.
func (c *CommandRules) allowEntries(rules *restrict.Ruleset, folder string, excludedPaths []string, excluded map[fileID]bool) {
	entries, _ := os.ReadDir(folder) // what cannot be listed stays out of reach
	mustHold := forgetsInodes(folder)
	for _, e := range entries {
		path := filepath.Join(folder, e.Name())
		if e.Type() == os.ModeSymlink || slices.Contains(excludedPaths, path) {
			continue
		}
		fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		if s := stateOf(fd, ""); !excluded[s.fileID] {
			_ = rules.AllowOpen(fd, commandRights) // Landlock refuses the files of some special file systems
			c.mounts[path] = s.mount
		}
		if mustHold {
			c.hold(fd)
		} else {
			_ = unix.Close(fd)
		}
	}
}

// allowSingle gives rights to a real path, unless that is hidden or has one of the identities.
func (c *CommandRules) allowSingle(rules *restrict.Ruleset, path string, rights uint64, excluded map[fileID]bool) {
	if WithinAny(path, c.Hidden) {
		return
	}
	fd, err := restrict.OpenReal(path, 0)
	if err != nil {
		return // it may have been removed
	}
	if s := stateOf(fd, ""); !excluded[s.fileID] {
		_ = rules.AllowOpen(fd, rights) // as in allowEntries
		c.mounts[path] = s.mount
	}
	c.hold(fd)
}
