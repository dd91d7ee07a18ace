//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

func (m machine) program(out output, attempt string, grants ...string) Program {
	offered := must(ParseGrants([]string{"network", "read:in=" + m.path("readable"), "write:out=" + m.path("writable")}))
	return Program{Path: probe, Args: m.argv(attempt), Env: m.env(), Folders: m.folders(), Grants: must(offered.Select(grants)),
		Stdout: out.w, Stderr: out.w, FileBytes: 1 << 20, Limits: Limits{Mapped: 1 << 30}, Plain: plain}
}

func start(t *testing.T, spec Program) *Process {
	t.Helper()
	need(t, CheckPrograms())
	p := must(StartProgram(spec))
	t.Cleanup(func() { p.Kill(); p.Wait() })
	return p
}

func TestWhatProgramsReach(t *testing.T) {
	need(t, CheckPrograms())
	near := newNeighbours(t)
	for _, c := range []struct {
		grants             []string
		permitted, refused []string
	}{
		{nil, []string{"everyday", "zone", "chmod-own-descriptor"}, []string{
			"read @node/data/key", "list @node/data", "read @work/other/file", "read @readable/file", "read /proc/PID/environ", "write @new", "truncate @token",
			"remove @token", "rename @token", "chmod @token", "chown @token", "chtimes @token", "xattr @token", "symlink-read @token", "symlink-chmod @token",
			"hardlink @token", "signal PID", "signal-by-descriptor PID", "trace PID", "prlimit PID", "priority PID", "affinity PID", "fork", "exec",
			"tcp TCP", "udp TCP", "unix SOCKET", "roots", "io_uring", "unshare", "keyring", "fallocate", "large-file", "shared-memory", "memfd", "outlive",
			"raise-limit", "pipe-file"}},
		{[]string{"grant:network"}, []string{"tcp TCP", "udp TCP", "roots", "resolve"}, []string{"unix SOCKET", "read @token"}},
		{[]string{"grant:read:in", "grant:read:out"}, []string{"read @readable/file", "list @readable", "read @writable/file"}, []string{
			"write @readable/file", "write @writable/file", "open-truncate @readable/file", "fchmod @readable/file", "hardlink @readable/file"}},
		{[]string{"grant:write:out"}, []string{"write @writable/new", "remove @writable/file", "chmod @writable/file"}, []string{"read @readable/file"}},
	} {
		for permitted, attempts := range map[bool][]string{true: c.permitted, false: c.refused} {
			for _, attempt := range attempts {
				t.Run(fmt.Sprint(c.grants, attempt), func(t *testing.T) {
					control(t, near.fill(attempt))
					out := newOutput(t)
					exit := start(t, newMachine(t).program(out, near.fill(attempt), c.grants...)).Wait()
					expect(t, permitted, exit, out.rest(t))
				})
			}
		}
	}
}

func TestProgramHasLowPriorityAndNoPrivileges(t *testing.T) {
	out := newOutput(t)
	p := start(t, newMachine(t).program(out, "wait"))
	status := string(procfs.Read(procfs.Path(out.pid(t), "status")))
	own, its := must(unix.Getpriority(unix.PRIO_PROCESS, 0)), must(unix.Getpriority(unix.PRIO_PROCESS, p.Pid()))
	if !strings.Contains(status, "\nCapPrm:\t0000000000000000\n") || !strings.Contains(status, "\nNoNewPrivs:\t1\n") || its >= own && own > 1 {
		t.Errorf("priority %d beside %d, and\n%s", its, own, status)
	}
}

func TestNothingInheritsTheWorkersDescriptors(t *testing.T) {
	need(t, errors.Join(CheckPrograms(), CheckCommands()))
	fd := must(unix.FcntlInt(0, unix.F_DUPFD, 100))
	defer unix.Close(fd)
	attempt, m, out := fmt.Sprint("inherited ", fd), newMachine(t), newOutput(t)
	control(t, attempt)
	expect(t, false, start(t, m.program(out, attempt)).Wait(), "program")
	expect(t, false, must(must(m.commands(t, true).Start(m.command(out, attempt))).Wait()), "command")
}

func TestKernelLimitsWhatAProgramMaps(t *testing.T) {
	for limit, permitted := range map[int64]bool{2 << 30: true, 256 << 20: false} {
		out := newOutput(t)
		spec := newMachine(t).program(out, "map 512")
		spec.Limits.Mapped = limit
		expect(t, permitted, start(t, spec).Wait(), out.rest(t))
	}
}

func TestProgramBeyondItsMemoryIsKilled(t *testing.T) {
	out := newOutput(t)
	spec := newMachine(t).program(out, "hoard 48")
	spec.Limits.Memory = 256 << 20
	p := start(t, spec)
	out.pid(t)
	if u := p.Usage(); u.Memory < 48<<20 || u.Peak < 48<<20 || u.CPU == 0 {
		t.Errorf("%+v", u)
	}
	spec.Limits.Memory = 32 << 20
	if exit := start(t, spec).Wait(); !errors.Is(exit.Exceeded, ErrMemory) || exit.Signal != syscall.SIGKILL || exit.Peak < 24<<20 {
		t.Errorf("%v, %v, %+v", exit, exit.Exceeded, exit.Usage)
	}
}

func TestThreadsOfAProgram(t *testing.T) {
	for n, want := range map[int]error{MaxThreads - 20: nil, MaxThreads + 2*runtime.NumCPU() + 1: ErrThreads} {
		out := newOutput(t)
		if exit := start(t, newMachine(t).program(out, fmt.Sprint("threads ", n))).Wait(); !errors.Is(exit.Exceeded, want) || (exit.Code == 0) != (want == nil) {
			t.Errorf("%d threads: %v, %v: %s", n, exit, exit.Exceeded, out.rest(t))
		}
	}
}

func TestDeletedFilesOfAProgramCount(t *testing.T) {
	for _, attempt := range []string{"deleted-open", "deleted-mapped", "wait"} {
		out := newOutput(t)
		p := start(t, newMachine(t).program(out, attempt))
		out.pid(t)
		if n := p.HiddenBytes(); (n > 0) != (attempt != "wait") {
			t.Errorf("%s: %d bytes", attempt, n)
		}
	}
}

func TestProgramCannotHideBehindItsFirstThread(t *testing.T) {
	out := newOutput(t)
	p := start(t, newMachine(t).program(out, "leave-first-thread"))
	out.rest(t)
	if p.Wait().Signal != syscall.SIGKILL {
		t.Error(p.Wait())
	}
}

func TestProgramLivesAsLongAsItsWorker(t *testing.T) {
	need(t, CheckPrograms())
	w, out := startWorker(t, "program", newMachine(t), "stubborn")
	out.pid(t)
	check(w.Process.Kill())
	out.rest(t)

	// The kernel would also kill it at the end of the thread that has started it.
	out = newOutput(t)
	started, thread := make(chan *Process), 0
	spec := newMachine(t).program(out, "wait")
	go func() {
		runtime.LockOSThread()
		thread = unix.Gettid()
		started <- must(StartProgram(spec))
	}()
	p := <-started
	eventually(t, "the thread ends", func() bool { return thread == os.Getpid() || unix.Tgkill(os.Getpid(), thread, 0) != nil })
	out.pid(t)
	p.Signal(syscall.SIGTERM)
	if p.Wait().Signal != syscall.SIGTERM {
		t.Error(p.Wait())
	}
}

func TestExecutableThatCannotStart(t *testing.T) {
	need(t, CheckPrograms())
	m := newMachine(t)
	check(os.Chmod(m.path("token"), 0o700))
	spec := m.program(newOutput(t), "nothing")
	spec.Path = m.path("token")
	if _, err := StartProgram(spec); !errors.Is(err, syscall.ENOEXEC) {
		t.Error(err)
	}
}

func BenchmarkStartProgram(b *testing.B) {
	need(b, CheckPrograms())
	spec := newMachine(b).program(newOutput(b), "nothing")
	for b.Loop() {
		must(StartProgram(spec)).Wait()
	}
}
