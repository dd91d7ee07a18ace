package sandbox

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// session implements family on systems without Linux's subreapers. It has the processes in the
// session of the guard, and their descendants. So it loses a process that has started a session of
// its own, once that process's parent has ended.
//
// It needs only the calls of POSIX and the program ps.
type session struct{ id int } // the ID of the session is also that of the guard

func newSession() (family, error) {
	id, err := unix.Getsid(0)
	if err != nil {
		return nil, os.NewSyscallError("getsid", err)
	}
	_, err = listProcesses() // checks that ps works
	return session{id}, err
}

// processes returns the processes of the family that have not ended.
func (f session) processes() (members []listed, err error) {
	all, err := listProcesses()
	outsiders := map[int][]listed{} // by their parents
	for _, p := range all {
		sessionID, _ := unix.Getsid(p.pid) // it fails for a process that has ended
		isGuardOrSelf := p.pid == f.id || p.pid == os.Getpid()
		if isGuardOrSelf || p.ended {
			continue
		}
		if sessionID == f.id {
			members = append(members, p)
		} else {
			outsiders[p.parent] = append(outsiders[p.parent], p)
		}
	}
	// Add the descendants that have left the session.
	for i := 0; i < len(members); i++ {
		members = append(members, outsiders[members[i].pid]...)
		delete(outsiders, members[i].pid)
	}
	return members, err
}

// terminate implements family.
func (f session) terminate() {
	processes, _ := f.processes() // killAll follows
	for _, p := range processes {
		_ = unix.Kill(p.pid, unix.SIGTERM) // it may have ended
		_ = unix.Kill(p.pid, unix.SIGCONT)
	}
}

// warn implements family. It warns nobody, because ps does not show the signal handlers on all
// systems.
func (session) warn(syscall.Signal, Audience) bool { return false }

// killAll implements family. It also kills the process groups, because a signal to a group reaches
// the children that its members are forking at that moment.
func (f session) killAll(int) {
	processes, _ := f.processes() // the next round tries again
	for _, p := range processes {
		if p.group > 1 && p.group != f.id {
			_ = unix.Kill(-p.group, unix.SIGKILL) // it may have ended
		}
		_ = unix.Kill(p.pid, unix.SIGKILL)
	}
}

// await implements family.
func (session) await(child int, count usageRecorder) syscall.WaitStatus {
	_, status, _ := reap(child, 0, count) // nothing else reaps that child
	return status
}

// isEmpty implements family.
func (f session) isEmpty(usageRecorder) bool {
	processes, err := f.processes()
	return len(processes) == 0 && err == nil
}

// awaitEmpty implements family.
func (f session) awaitEmpty(count usageRecorder) {
	for !f.isEmpty(count) {
		time.Sleep(watchInterval)
	}
}

// sample implements family. The memory is the sum of the resident sizes, and deleted files are
// unknown.
func (f session) sample([]string, int64) sample {
	processes, _ := f.processes() // the next sample tries again
	s := sample{processes: len(processes)}
	for _, p := range processes {
		s.cpu += p.cpu
		s.memory += p.resident
	}
	return s
}

// listed is a process as ps shows it.
type listed struct {
	pid, parent, group int
	resident           int64 // bytes
	cpu                time.Duration
	ended              bool // it only waits to be reaped
}

// listProcesses returns all processes of the machine.
func listProcesses() (all []listed, err error) {
	cmd := exec.Command("/bin/ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid=", "-o", "rss=", "-o", "time=", "-o", "stat=")
	cmd.Env = []string{"LC_ALL=C"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that it is outside the family
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot list the processes with /bin/ps: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		if p, ok := parseListed(line); ok {
			all = append(all, p)
		}
	}
	return all, nil
}

// parseListed reads a line of ps. ok is false for an invalid line, and for the IDs 0 and 1, which
// belong to the system.
func parseListed(line string) (p listed, ok bool) {
	var cpu, state string
	_, err := fmt.Sscan(line, &p.pid, &p.parent, &p.group, &p.resident, &cpu, &state)
	p.resident <<= 10 // ps shows KiB
	p.cpu = parseTime(cpu)
	p.ended = strings.HasPrefix(state, "Z") // a zombie
	return p, err == nil && p.pid > 1
}

// parseTime reads a time of ps, such as "1-02:03:04" on Linux and "62:03.45" on macOS.
func parseTime(text string) time.Duration {
	var days, seconds float64
	if before, after, ok := strings.Cut(text, "-"); ok {
		days, _ = strconv.ParseFloat(before, 64) // other text counts as 0
		text = after
	}
	for part := range strings.SplitSeq(text, ":") {
		n, _ := strconv.ParseFloat(part, 64)
		seconds = 60*seconds + n
	}
	return time.Duration((24*60*60*days + seconds) * float64(time.Second)).Round(time.Millisecond)
}
