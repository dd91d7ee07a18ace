package here

import (
	"slices"
	"strings"

	"farm/internal/base/disk"
)

// storage classifies a file system by whether other machines see its locks, on which marks rely.
type storage int

const (
	localDisk     storage = iota // other machines reach it only through a server on this one, which shares its locks
	sharedLocks                  // it is on the network, and all machines see its locks
	unsharedLocks                // it may be on the network, but only this machine is known to see its locks
)

// classify returns the class of a mount with the type and the options of /proc/self/mountinfo.
func classify(kind string, options []string) storage {
	hasOption := func(wanted ...string) bool {
		return slices.ContainsFunc(wanted, func(o string) bool { return slices.Contains(options, o) })
	}
	var sharesLocks bool
	switch kind {
	case "nfs", "nfs4":
		sharesLocks = !hasOption("nolock", "local_lock=all", "local_lock=posix")
	case "cifs", "smb3":
		sharesLocks = !hasOption("nobrl")
	case "lustre":
		sharesLocks = hasOption("flock")
	case "gpfs", "ceph", "gfs2", "ocfs2", "panfs", "wekafs", "fuse.glusterfs", "fuse.ceph-fuse":
		sharesLocks = true
	case "beegfs", "afs", "9p", "virtiofs", "vboxsf", "pvfs2", "fuse":
		sharesLocks = false
	default:
		if !strings.HasPrefix(kind, "fuse.") {
			return localDisk
		}
		sharesLocks = false
	}
	if sharesLocks {
		return sharedLocks
	}
	return unsharedLocks
}

// classifyDevice returns the class of the file system with a device number such as "0:52". mounts
// has the form of /proc/self/mountinfo. A device without a mount is a subvolume or a layer of a
// local file system.
func classifyDevice(mounts, device string) storage {
	for m := range disk.ParseMounts(mounts) {
		if m.Device == device {
			return classify(m.Type, m.Options)
		}
	}
	return localDisk
}
