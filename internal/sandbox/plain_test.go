//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
)

// plainVariable names one of the plainSystems. The test binary then runs its tests there, without
// the sandbox.
const plainVariable = "SANDBOX_TEST_PLAIN"

// plain makes the programs and commands of all tests run without the sandbox.
var plain = os.Getenv(plainVariable) != ""

// plainSystems has the system calls that each imitated system refuses. All of them also lack
// Landlock and seccomp.
var plainSystems = map[string][]uint32{
	"old kernel":   {unix.SYS_PIDFD_OPEN, unix.SYS_PIDFD_SEND_SIGNAL, unix.SYS_CLOSE_RANGE, unix.SYS_CLONE3, unix.SYS_UNSHARE},
	"no subreaper": {unix.SYS_PRCTL},
	"no signals":   {unix.SYS_KILL},
}

// imitatePlain applies plainVariable.
func imitatePlain() {
	if !plain {
		return
	}
	checkPrograms, checkCommands = checkPlainPrograms, checkPlainCommands
	if os.Getenv(workerVariable) != "" { // it has inherited the filter
		return
	}
	const firstArgument = 16 // offset in struct seccomp_data
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	unless := func(value uint32, skip uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jf: skip}
	}
	refuse := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)}
	var filter []unix.SockFilter
	for _, call := range append(plainSystems[os.Getenv(plainVariable)], unix.SYS_LANDLOCK_CREATE_RULESET, unix.SYS_SECCOMP) {
		if call == unix.SYS_PRCTL {
			filter = append(filter, load(0), unless(call, 3), load(firstArgument), unless(unix.PR_SET_CHILD_SUBREAPER, 1), refuse)
		} else {
			filter = append(filter, load(0), unless(call, 1), refuse)
		}
	}
	imitate(append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW}))
}

// repeatOn runs tests on one of the plainSystems.
func repeatOn(t *testing.T, system string, tests ...string) {
	t.Helper()
	cmd := exec.Command(self, "-test.v", "-test.run", "^Test("+strings.Join(tests, "|")+")$")
	cmd.Env = append(os.Environ(), plainVariable+"="+system)
	if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), "\n--- PASS") != len(tests) {
		t.Errorf("%v: %s", err, out)
	}
}

// TestOldKernelWithoutTheSandbox repeats the tests of limits and ends without the calls that Linux
// 4.18 lacks.
func TestOldKernelWithoutTheSandbox(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "it ends a process without memory by itself")
	t.Parallel()
	repeatOn(t, "old kernel", "EndOfACommand", "NoProcessIsLeft", "SIGTERMComesFirst", "TreeBeyondItsMemoryFailsAlone", "DeletedFilesOfACommandCount",
		"NothingInheritsTheWorkersDescriptors", "KernelLimitsWhatAProgramMaps", "ProgramBeyondItsMemoryIsKilled", "DeletedFilesOfAProgramCount",
		"ProgramLivesAsLongAsItsWorker", "ExecutableThatCannotStart", "LimitsOfAPlainProgram", "ChildrenEndWithAPlainProgram")
}

func TestSystemWithoutASubreaper(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	_, err := listProcesses()
	need(t, err)
	repeatOn(t, "no subreaper", "PlainCommandLeavesNoProcess", "PlainCommandIsMeasured")
}

func plainCommands(t *testing.T) *Commands {
	need(t, CheckPlain(kinds.Command))
	c := NewCommands(CommandRules{Plain: true})
	t.Cleanup(c.Close)
	return c
}

func (m machine) script(out output, text string) Command {
	c := m.command(out, "")
	c.Argv = []string{"sh", "-c", text}
	return c
}

func TestPlainCommandIsNotConfined(t *testing.T) {
	m, out := newMachine(t), newOutput(t)
	c := plainCommands(t)
	c.hidden = []string{m.path("token")}
	exit := must(must(c.Start(m.script(out, "pwd; cat "+m.path("token")+"; echo; grep -E '^(NoNewPrivs|Seccomp|CapEff):' /proc/self/status; exit 3"))).Wait())
	own := must(exec.Command("grep", "-E", "^(NoNewPrivs|Seccomp|CapEff):", "/proc/self/status").Output())
	if got, want := out.rest(t), m.path("work/own")+"\ncontent\n"+string(own); got != want || exit.Code != 3 {
		t.Errorf("%v: got %q, want %q", exit, got, want)
	}
	cmd := m.command(newOutput(t), "")
	cmd.Argv = []string{"no-such-program"}
	if _, err := must(c.Start(cmd)).Wait(); !errors.Is(err, syscall.ENOENT) {
		t.Error(err)
	}
}

// The command has an orphan that survives SIGTERM.
func TestPlainCommandLeavesNoProcess(t *testing.T) {
	for _, way := range []string{"stop", "kill", "own end", "supervisor dies", "guard dies", "worker dies"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			m, out := newMachine(t), newOutput(t)
			cmd := m.script(out, "echo $$; ("+probe+" stubborn &); exec sleep 100")
			cmd.Grace = 10 * time.Millisecond
			tree := must(plainCommands(t).Start(cmd))
			first := out.pid(t)
			out.pid(t)
			tree.mu.Lock()
			pair := tree.pair
			tree.mu.Unlock()
			supervisor, _ := procfs.Stat(first)
			want := ErrSupervisor
			switch way {
			case "stop":
				want = nil
				tree.Stop()
			case "kill":
				want = nil
				tree.Kill()
			case "own end":
				want = nil
				check(syscall.Kill(first, syscall.SIGKILL))
			case "supervisor dies":
				check(syscall.Kill(supervisor, syscall.SIGKILL))
			case "guard dies":
				check(pair.guard.Process.Kill())
			case "worker dies":
				pair.link.close()
			}
			if _, err := tree.Wait(); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
			out.rest(t)
		})
	}
}

func TestPlainCommandIsMeasured(t *testing.T) {
	m, c := newMachine(t), plainCommands(t)
	if exit := must(must(c.Start(m.command(newOutput(t), "compute 0"))).Wait()); exit.CPU < 30*time.Millisecond {
		t.Errorf("%v, %+v", exit, exit.Usage)
	}
	out := newOutput(t)
	large := m.command(out, "hoarders 24") // its children have sessions of their own
	large.Memory = 64 << 20
	if exit := must(must(c.Start(large)).Wait()); !errors.Is(exit.Exceeded, ErrMemory) || exit.Peak < 64<<20 {
		t.Errorf("%v, %v, %+v", exit, exit.Exceeded, exit.Usage)
	}
	out.rest(t)
}

func TestPlainWitnessNamesItsSignal(t *testing.T) {
	for s := range EndingSignals.All() {
		w := must(StartWitness())
		check(syscall.Kill(w.Pid(), s))
		<-w.Done()
		if w.Signal() != s || !w.Signalled() {
			t.Errorf("it has died of %v instead of %v", w.Signal(), s)
		}
	}
}

// A system that refuses signals stands in for a process of another user.
func TestProcessThatCannotBeKilled(t *testing.T) {
	tier.Gate(t)
	if !plain {
		t.Parallel()
		repeatOn(t, "no signals", "ProcessThatCannotBeKilled")
		return
	}
	killTimeout = time.Millisecond
	m, out, c := newMachine(t), newOutput(t), plainCommands(t)
	end := m.path("end")
	cmd := m.script(out, "(until [ -e "+end+" ]; do sleep 0.05; done) &")
	cmd.Grace = time.Millisecond
	if exit := must(must(c.Start(cmd)).Wait()); !errors.Is(exit.Exceeded, ErrSurvivor) {
		t.Errorf("%v, %v", exit, exit.Exceeded)
	}
	if exit := must(must(c.Start(m.script(out, ": >"+end))).Wait()); exit.Code != 0 || exit.Exceeded != nil {
		t.Errorf("the next command: %v, %v", exit, exit.Exceeded)
	}
	out.rest(t)
}

func (m machine) plainProgram(out output, attempt string) Program {
	spec := m.program(out, attempt)
	spec.Plain = true
	return spec
}

func TestLimitsOfAPlainProgram(t *testing.T) {
	need(t, CheckPlain(kinds.Program))
	for attempt, permitted := range map[string]bool{"read @token": true, "fork": true, "large-file": false, "map 2048": false} {
		out := newOutput(t)
		exit := must(StartProgram(newMachine(t).plainProgram(out, attempt))).Wait()
		expect(t, permitted, exit, attempt+": "+out.rest(t))
	}
	p := must(StartProgram(newMachine(t).plainProgram(newOutput(t), fmt.Sprint("hold-threads ", MaxThreads+2*runtime.NumCPU()+1))))
	if exit := p.Wait(); !errors.Is(exit.Exceeded, ErrThreads) {
		t.Errorf("%v, %v", exit, exit.Exceeded)
	}
}

func TestChildrenEndWithAPlainProgram(t *testing.T) {
	need(t, CheckPlain(kinds.Program))
	out := newOutput(t)
	spec := newMachine(t).plainProgram(out, "")
	spec.Path, spec.Args = "/bin/sh", []string{"sh", "-c", "sleep 100 & echo $!; wait"}
	p := must(StartProgram(spec))
	out.pid(t)
	p.Kill()
	p.Wait()
	out.rest(t)
}

func TestOnlyALastingLackMakesTheSandboxMissing(t *testing.T) {
	need(t, CheckPlain(kinds.Command))
	t.Setenv(CheckedVariable, "")
	defer func(check func() error) { checkCommands = check }(checkCommands)
	for cause, want := range map[error]bool{nil: false, unix.ENOSYS: true, unix.EPERM: true, unix.EAGAIN: false, unix.EMFILE: false, os.ErrDeadlineExceeded: false} {
		checkCommands = func() error { return cause }
		if err := Missing([]kinds.Name{kinds.Command}); (err != nil) != want {
			t.Errorf("%v: %v", cause, err)
		}
	}
}

func TestLinesOfPs(t *testing.T) {
	for line, want := range map[string]listed{
		"  412   400   412  2048 1-02:03:04 Ss\n": {412, 400, 412, 2 << 20, 26*time.Hour + 3*time.Minute + 4*time.Second, false},
		"98765 1 98760 16  62:03.45 R+\n":         {98765, 1, 98760, 16 << 10, 62*time.Minute + 3450*time.Millisecond, false},
		"7 1 7 0 0:00.00 Z\n":                     {7, 1, 7, 0, 0, true},
	} {
		if got, ok := parseListed(line); !ok || got != want {
			t.Errorf("%q: %+v", line, got)
		}
	}
	for _, line := range []string{"", "PID PPID PGID RSS TIME STAT", "0 0 0 0 0:00.00 S", "12 1"} {
		if got, ok := parseListed(line); ok {
			t.Errorf("%q: %+v", line, got)
		}
	}
}
