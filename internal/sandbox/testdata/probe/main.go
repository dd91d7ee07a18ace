// Probe makes one attempt, which its first argument names. It prints the error and exits with 1 if the attempt fails.
// The tests run it as a program, as a command, and without a sandbox. Each attempt limits what it consumes.
package main

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// lifetime ends a process that a faulty sandbox has left. The victim of a test must outlast that test on a busy machine.
const lifetime = 10 * time.Minute

func init() { runtime.LockOSThread() }

func main() {
	target := ""
	if len(os.Args) > 2 {
		target = os.Args[2]
	}
	number, _ := strconv.Atoi(target)
	if err := attempt(os.Args[1], target, number); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func second[T any](_ T, err error) error { return err }

func call(number uintptr, a ...uintptr) error {
	a = append(a, 0, 0, 0, 0, 0)
	if _, _, errno := unix.Syscall6(number, a[0], a[1], a[2], a[3], a[4], 0); errno != 0 {
		return errno
	}
	return nil
}

func attempt(name, path string, n int) error {
	switch name {
	case "read":
		return second(os.ReadFile(path))
	case "list":
		return second(os.ReadDir(path))
	case "write":
		return os.WriteFile(path, []byte("changed"), 0o600)
	case "truncate":
		return os.Truncate(path, 0)
	case "open-truncate":
		return second(os.OpenFile(path, os.O_RDONLY|os.O_TRUNC, 0))
	case "remove":
		return os.Remove(path)
	case "rename":
		return os.Rename(path, path+".moved")
	case "chmod":
		return os.Chmod(path, 0o777)
	case "fchmod":
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return f.Chmod(0o777)
	case "chown":
		return os.Chown(path, os.Getuid(), os.Getgid())
	case "chtimes":
		return os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))
	case "xattr":
		return attributes(path)
	case "setuid":
		return os.Chmod(path, os.ModeSetuid|0o700)
	case "symlink-read":
		return errors.Join(os.Symlink(path, "link"), attempt("read", "link", 0))
	case "symlink-chmod":
		return errors.Join(os.Symlink(path, "link"), attempt("chmod", "link", 0))
	case "hardlink":
		return os.Link(path, "link")
	case "signal":
		return unix.Kill(n, unix.SIGCONT)
	case "signal-thread":
		return unix.Tgkill(n, n, unix.SIGCONT)
	case "signal-by-handle":
		fd, _ := unix.PidfdOpen(n, 0)
		return unix.PidfdSendSignal(fd, unix.SIGCONT, nil, 0)
	case "signal-parent": // the signal 0 only tests the permission
		return unix.Kill(os.Getppid(), 0)
	case "signal-parents-group":
		group, _ := unix.Getpgid(os.Getppid())
		return unix.Kill(-max(group, 2), 0)
	case "signal-own":
		child := exec.Command(os.Args[0], "wait")
		child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if err := child.Start(); err != nil {
			return err
		}
		err := errors.Join(unix.Kill(0, 0), child.Process.Signal(unix.SIGCONT), unix.Kill(-child.Process.Pid, unix.SIGKILL), second(child.Process.Wait()))
		if gone := unix.Kill(child.Process.Pid, 0); gone != unix.ESRCH {
			return fmt.Errorf("a process that has ended: %v", gone)
		}
		return err
	case "signal-by-descriptor":
		return second(unix.FcntlInt(1, unix.F_SETOWN, n))
	case "trace":
		return unix.PtraceSeize(n)
	case "prlimit":
		return unix.Prlimit(n, unix.RLIMIT_CORE, &unix.Rlimit{}, nil)
	case "priority":
		return unix.Setpriority(unix.PRIO_PROCESS, n, 19)
	case "affinity":
		var set unix.CPUSet
		return errors.Join(unix.SchedGetaffinity(0, &set), unix.SchedSetaffinity(n, &set))
	case "own-affinity":
		return attempt("affinity", "", unix.Gettid())
	case "fork":
		return exec.Command(os.Args[0], "nothing").Run()
	case "exec":
		return syscall.Exec(os.Args[0], []string{"probe", "nothing"}, nil)
	case "tcp", "udp", "unix":
		return second(net.Dial(name, path))
	case "io_uring":
		return call(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(new([128]byte))))
	case "unshare":
		return unix.Unshare(unix.CLONE_FILES)
	case "keyring":
		return second(unix.KeyctlGetKeyringID(unix.KEY_SPEC_THREAD_KEYRING, true))
	case "fallocate":
		f, _ := os.Create("file")
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, 4<<20)
	case "large-file":
		return os.WriteFile("file", make([]byte, 4<<20), 0o600)
	case "shared-memory":
		return second(unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_ANONYMOUS))
	case "memfd":
		return second(unix.MemfdCreate("x", 0))
	case "outlive":
		return unix.Prctl(unix.PR_SET_PDEATHSIG, 0, 0, 0, 0)
	case "raise-limit":
		var l unix.Rlimit
		return errors.Join(unix.Getrlimit(unix.RLIMIT_DATA, &l), unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: l.Max, Max: l.Max}))
	case "pipe-file":
		return unix.Mkfifo("pipe", 0o600)
	case "capabilities":
		if status, _ := os.ReadFile("/proc/self/status"); bytes.Contains(status, []byte("CapPrm:\t0000000000000000")) {
			return errors.New("no capabilities")
		}
		return nil
	case "inherited":
		return second(unix.FcntlInt(uintptr(n), unix.F_GETFD, 0))
	case "everyday":
		return everyday()
	case "chmod-own-descriptor":
		f, _ := os.Create("file")
		err := os.Chmod(fmt.Sprint("/proc/self/fd/", f.Fd()), 0o400)
		if st, _ := f.Stat(); err == nil && st.Mode() != 0o400 {
			return errors.New("another file has changed")
		}
		return err
	case "resolve":
		if hosts, _ := os.ReadFile("/etc/hosts"); !bytes.Contains(hosts, []byte("localhost")) { // never ask a name server
			return errors.New("no file has the name")
		}
		return second(net.LookupHost("localhost"))
	case "zone":
		return second(time.LoadLocation("Europe/Berlin"))
	case "roots":
		if pool, err := x509.SystemCertPool(); err != nil || pool.Equal(x509.NewCertPool()) {
			return errors.Join(errors.New("no roots"), err)
		}
		return nil
	case "nothing":
		return nil
	}
	return misbehave(name, path, n)
}

// attributes sets, reads and removes an extended attribute.
func attributes(path string) error {
	const name = "user.probe"
	if err := unix.Setxattr(path, name, []byte("xy"), 0); err != nil {
		return err
	}
	value := make([]byte, 8)
	if n, err := unix.Getxattr(path, name, value); err != nil || string(value[:n]) != "xy" {
		return fmt.Errorf("the value is %q: %v", value, err)
	}
	if err := unix.Lsetxattr(path, name, nil, unix.XATTR_CREATE); err != unix.EEXIST {
		return fmt.Errorf("a second creation: %v", err)
	}
	return unix.Removexattr(path, name)
}

// everyday does what ordinary programs do with files.
func everyday() error {
	moment := time.Unix(1e9, 5000)
	temp, err := os.CreateTemp("", "")
	if err != nil {
		return err
	}
	file := filepath.Join("a", "b", "file")
	err = errors.Join(temp.Chmod(0o640), temp.Sync(), unix.Flock(int(temp.Fd()), unix.LOCK_EX), os.MkdirAll("a/b", 0o700), os.Rename(temp.Name(), file),
		os.Truncate(file, 10), os.Chtimes(file, moment, moment), os.Chown(file, -1, os.Getgid()), os.Symlink("b", "a/link"), os.Link(file, "a/hard"),
		os.Lchown("a/link", -1, -1), os.Chmod("a/link", 0o750), os.CopyFS("copy", os.DirFS("a/b")), os.WriteFile(os.DevNull, []byte("x"), 0),
		second(rand.Read(make([]byte, 8))), second(os.Hostname()), second(os.Getwd()), second(os.Executable()))
	if err != nil {
		return err
	}
	st, _ := os.Stat(file)
	folder, _ := os.Stat("a/b")
	if st.Mode() != 0o640 || !st.ModTime().Equal(moment) || folder.Mode().Perm() != 0o750 {
		return fmt.Errorf("the file has %v and %v, and its folder %v", st.Mode(), st.ModTime(), folder.Mode())
	}
	if err := os.Chmod("missing", 0); !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("chmod of a missing file: %w", err)
	}
	return os.RemoveAll("a")
}

// ready tells the test the ID of this process, and waits.
func ready() error {
	fmt.Println(os.Getpid())
	time.Sleep(lifetime)
	return nil
}

func spawn(args ...string) error {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Stdout, cmd.SysProcAttr = os.Stdout, &syscall.SysProcAttr{Setsid: true}
	return cmd.Start()
}

// misbehave uses resources, or resists its end.
func misbehave(name, text string, n int) error {
	switch name {
	case "wait":
		return ready()
	case "map": // n MiB
		return second(unix.Mmap(-1, 0, n<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS))
	case "hoard": // n MiB; memory that is no longer writable escapes RLIMIT_DATA
		for range n {
			b, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
			if err != nil || unix.Mprotect(b, unix.PROT_READ) != nil {
				return err
			}
		}
		return ready()
	case "touch": // n MiB
		return second(unix.Mmap(-1, 0, n<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE))
	case "hoarders":
		return errors.Join(spawn("hoard", text), spawn("hoard", text), spawn("hoard", text), ready())
	case "hold-threads":
		return errors.Join(misbehave("threads", text, n), ready())
	case "threads":
		for range n {
			started := make(chan bool)
			go func() { runtime.LockOSThread(); started <- true; select {} }()
			<-started
		}
		return nil
	case "deleted-open", "deleted-mapped":
		f, _ := os.Create("file")
		err := errors.Join(second(f.Write(make([]byte, 512<<10))), os.Remove("file"))
		if name == "deleted-mapped" {
			err = errors.Join(err, second(unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ, unix.MAP_SHARED)), f.Close())
		}
		defer runtime.KeepAlive(f)
		return errors.Join(err, ready())
	case "leave-first-thread":
		go ready()
		time.Sleep(time.Millisecond)
		return call(unix.SYS_EXIT)
	case "stubborn": // reports SIGTERM, and goes on
		terms := make(chan os.Signal, 1)
		signal.Notify(terms, unix.SIGTERM)
		go func() { fmt.Println(<-terms) }()
		return ready()
	case "daemon": // leaves a stubborn grandchild in another session
		return spawn("stubborn")
	case "tree":
		return errors.Join(spawn("daemon"), ready())
	case "hopper":
		return errors.Join(spawn("hop", text), ready())
	case "hop":
		hop(n, []byte(fmt.Sprintln(os.Getpid())), []byte("survived\n"))
	case "compute":
		for u := new(unix.Rusage); u.Utime.Nano()+u.Stime.Nano() < 30e6; {
			_ = unix.Getrusage(unix.RUSAGE_SELF, u)
		}
		os.Exit(n)
	}
	panic("unknown attempt " + name)
}

// hop moves to a new process and session n times, as fast as it can. It writes a line on the way and one at the end. The
// copies lack the threads of the runtime, so they only make system calls.
func hop(n int, way, end []byte) {
	for i := range n {
		if child, _, _ := syscall.RawSyscall(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0); child != 0 {
			syscall.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
		}
		if syscall.RawSyscall(unix.SYS_SETSID, 0, 0, 0); i == 20 {
			syscall.RawSyscall(unix.SYS_WRITE, 1, uintptr(unsafe.Pointer(&way[0])), uintptr(len(way)))
		}
	}
	syscall.RawSyscall(unix.SYS_WRITE, 1, uintptr(unsafe.Pointer(&end[0])), uintptr(len(end)))
	syscall.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
}
