//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/restrict"
)

// ProgramRules lists what a program can reach.
type ProgramRules struct {
	Executable  string
	Read, Write []string // real paths of files and folders
	Network     bool
	MaxLandlock int // for tests: use no later version of Landlock; 0: any
}

const (
	readRights = unix.LANDLOCK_ACCESS_FS_READ_FILE | unix.LANDLOCK_ACCESS_FS_READ_DIR
	// writeRights permit files, folders and links, but no devices, sockets and named pipes.
	writeRights = readRights | unix.LANDLOCK_ACCESS_FS_WRITE_FILE | unix.LANDLOCK_ACCESS_FS_REMOVE_DIR | unix.LANDLOCK_ACCESS_FS_REMOVE_FILE |
		unix.LANDLOCK_ACCESS_FS_MAKE_DIR | unix.LANDLOCK_ACCESS_FS_MAKE_REG | unix.LANDLOCK_ACCESS_FS_MAKE_SYM | landlockFS2 | landlockFS3
)

// The standard library reads these files if they exist. The folders of certificates can contain
// private keys beside them, so the list names only the public parts.
var (
	libraryFiles = []string{"/sys/kernel/mm/transparent_hugepage/hpage_pmd_size", "/dev/urandom", "/dev/random", "/usr/share/zoneinfo"}
	networkFiles = []string{
		"/etc/resolv.conf", "/etc/hosts", "/etc/nsswitch.conf", "/etc/services", "/etc/protocols", "/proc/sys/net/core/somaxconn",
		"/etc/ssl/certs", "/etc/ssl/cert.pem", "/etc/ssl/ca-bundle.pem", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/pki/tls/cacert.pem",
		"/etc/pki/ca-trust/extracted", "/etc/ca-certificates/extracted", "/var/lib/ca-certificates",
		"/usr/share/ca-certificates", "/usr/local/share/ca-certificates",
	}
)

// programCalls are permitted with any arguments, in addition to those of the runtime. Landlock
// checks their paths.
var programCalls = append([]uint32{
	unix.SYS_OPENAT, unix.SYS_OPENAT2, unix.SYS_NEWFSTATAT, unix.SYS_STATX, unix.SYS_LSEEK, unix.SYS_PREAD64, unix.SYS_PWRITE64, unix.SYS_READV,
	unix.SYS_PREADV, unix.SYS_PWRITEV, unix.SYS_GETDENTS64, unix.SYS_MKDIRAT, unix.SYS_UNLINKAT, unix.SYS_RENAMEAT, unix.SYS_LINKAT, unix.SYS_SYMLINKAT,
	unix.SYS_READLINKAT, unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2, unix.SYS_GETCWD, unix.SYS_CHDIR, unix.SYS_FCHDIR, unix.SYS_TRUNCATE, unix.SYS_FTRUNCATE,
	unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_MSYNC, unix.SYS_FLOCK, unix.SYS_STATFS, unix.SYS_FSTATFS, unix.SYS_FADVISE64, unix.SYS_UMASK,
	unix.SYS_COPY_FILE_RANGE, unix.SYS_SENDFILE, unix.SYS_SPLICE, unix.SYS_DUP, unix.SYS_DUP3, unix.SYS_PIPE2, unix.SYS_PPOLL, unix.SYS_PSELECT6,
	unix.SYS_GETUID, unix.SYS_GETEUID, unix.SYS_GETGID, unix.SYS_GETEGID, unix.SYS_GETGROUPS, unix.SYS_GETPPID, unix.SYS_UNAME, unix.SYS_SYSINFO,
	unix.SYS_GETRUSAGE, unix.SYS_GETRLIMIT, unix.SYS_TIMES, unix.SYS_CLOCK_GETRES, unix.SYS_GETCPU,
	unix.SYS_SETITIMER, unix.SYS_TIMER_CREATE, unix.SYS_TIMER_SETTIME, unix.SYS_TIMER_DELETE, // for profiles
	unix.SYS_SENDMSG, // passes the listener to the broker; without the network, a program has no socket
}, archFileCalls...)

// networkCalls use the sockets that a program with the network can create.
var networkCalls = []uint32{
	unix.SYS_CONNECT, unix.SYS_BIND, unix.SYS_LISTEN, unix.SYS_ACCEPT, unix.SYS_ACCEPT4, unix.SYS_SHUTDOWN, unix.SYS_GETSOCKNAME, unix.SYS_GETPEERNAME,
	unix.SYS_GETSOCKOPT, unix.SYS_SETSOCKOPT, unix.SYS_SENDTO, unix.SYS_RECVFROM, unix.SYS_RECVMSG, unix.SYS_SENDMMSG, unix.SYS_RECVMMSG,
}

// programFilter returns the seccomp filter of the program in the process pid, for the given
// version of Landlock.
func programFilter(pid uint32, network bool, version int) filter {
	f := newFilter()
	if version < truncateLandlock { // this version does not govern truncation
		f.guardTruncation()
	}
	// RLIMIT_DATA counts neither shared anonymous memory nor stacks and huge pages. So a mapping
	// can be either shared or anonymous, and must lack the other two flags.
	const checkedFlags = unix.MAP_SHARED | unix.MAP_ANONYMOUS | unix.MAP_GROWSDOWN | unix.MAP_HUGETLB
	f.answerIf(allow, unix.SYS_MMAP, arg(3).masked(checkedFlags).is(0, unix.MAP_SHARED, unix.MAP_ANONYMOUS))
	f.answer(fail(unix.EPERM), unix.SYS_MMAP)
	f.allowRuntime(pid)
	f.answer(allow, programCalls...)
	f.answerIf(allow, unix.SYS_RENAMEAT2, arg(4).masked(unix.RENAME_WHITEOUT).is(0))
	f.answerIf(allow, unix.SYS_FCNTL, arg(1).is(unix.F_DUPFD, unix.F_DUPFD_CLOEXEC,
		unix.F_GETLK, unix.F_SETLK, unix.F_SETLKW, unix.F_OFD_GETLK, unix.F_OFD_SETLK, unix.F_OFD_SETLKW))
	f.answerIf(allow, unix.SYS_PRLIMIT64, arg(0).is(0), arg(2).is(0), arg(2).upperHalf().is(0)) // only reads its own limits
	// The program can start only threads, which the broker counts. A thread with descriptors of its
	// own could keep deleted files where nobody looks for them.
	const thread = unix.CLONE_THREAD | unix.CLONE_FILES
	f.answerIf(ask, unix.SYS_CLONE, arg(0).masked(thread|cloneNamespaces).is(thread))
	f.answer(ask, unix.SYS_EXECVE)
	f.askBrokerFor(metadataChanges)
	f.answer(fail(unix.EOPNOTSUPP), unix.SYS_FALLOCATE) // it fills a disk faster than anybody can measure
	f.answer(fail(unix.ENOTTY), unix.SYS_IOCTL)
	if network {
		const typeBits = 0xf // the other bits are flags, such as SOCK_CLOEXEC
		f.answerIf(allow, unix.SYS_SOCKET, arg(0).is(unix.AF_INET, unix.AF_INET6),
			arg(1).masked(typeBits).is(unix.SOCK_STREAM, unix.SOCK_DGRAM), arg(2).is(0, unix.IPPROTO_TCP, unix.IPPROTO_UDP))
		f.answer(allow, networkCalls...)
	}
	return f.otherwise(fail(unix.EPERM))
}

// Plan returns the confinement of the program in the process pid, which must enter it itself.
func (r ProgramRules) Plan(pid int) (restrict.Plan, error) {
	version, err := usableLandlock(r.MaxLandlock)
	if err != nil {
		return restrict.Plan{}, err
	}
	plan := restrict.Plan{Denied: allRights(version), Filter: programFilter(uint32(pid), r.Network, version)}
	add := func(kind restrict.PathKind, access uint64, paths ...string) {
		for _, path := range paths {
			plan.Paths = append(plan.Paths, restrict.Path{Name: path, Access: access, Kind: kind})
		}
	}
	add(restrict.Optional, readRights, libraryFiles...)
	if r.Network {
		plan.Denied.Network = 0 // Landlock takes no TCP rights away
		add(restrict.Optional, readRights, networkFiles...)
	}
	add(restrict.Executable, readRights|unix.LANDLOCK_ACCESS_FS_EXECUTE, r.Executable)
	add(restrict.Lasting, readRights, r.Read...)
	add(restrict.Lasting, writeRights, r.Write...)
	add(restrict.Required, writeRights, os.DevNull)
	return plan, nil
}

// usableLandlock returns the version of Landlock to use, or an error if that is too old. The
// parameter limit, unless it is 0, is the highest version to use.
func usableLandlock(limit int) (int, error) {
	version, err := landlockVersion()
	if err != nil {
		return 0, fmt.Errorf("the kernel offers no Landlock (%w): use Linux 5.19 or later, with landlock in its parameter lsm", errors.Unwrap(err))
	}
	if limit > 0 {
		version = min(version, limit)
	}
	if version < minLandlock {
		return 0, fmt.Errorf("the kernel has version %d of Landlock, and the sandbox needs version %d: use Linux 5.19 or later", version, minLandlock)
	}
	return version, nil
}
