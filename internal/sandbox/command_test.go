//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/sandbox/procfs"
)

// commands returns a runner for the machine. Without mounts, it is that of a system which refuses
// namespaces.
func (m machine) commands(t testing.TB, mounts bool) *Commands {
	need(t, CheckCommands())
	c := NewCommands(CommandRules{Hidden: []string{m.path("node/data"), m.path("token")}, Work: []string{m.path("work")}})
	c.readOnly = []string{m.path("bin/farm")}
	c.noMounts.Store(!mounts)
	c.keepsGroups = false
	c.plain = plain
	t.Cleanup(c.Close)
	return c
}

func (m machine) command(out output, attempt string) Command {
	return Command{Argv: m.argv(attempt), Env: m.env(), Folders: m.folders(), Stdout: out.w, Stderr: out.w, Grace: time.Hour}
}

func TestWhatCommandsReach(t *testing.T) {
	near := newNeighbours(t)
	attempts := map[bool][]string{
		true: {"everyday", "read @readable/file", "write @writable/new", "chmod @writable/file", "read @bin/farm", "list /", "read /proc/self/status",
			"fork", "tcp TCP", "unix SOCKET", "own-affinity", "signal-own", "chmod-own-descriptor", "shared-memory", "xattr @writable/file"},
		false: {"read @node/data/key", "read @token", "read @work/other/file", "read @work/cache/file", "write @node/data/new", "write @token", "write @bin/farm",
			"write @work/cache/file", "truncate @node/data/key", "open-truncate @bin/farm", "remove @token", "remove @bin/farm", "rename @node/data", "rename @node",
			"rename @bin", "chmod @node/data", "chmod @token", "fchmod @bin/farm", "fchmod @work/other", "chown @token", "chtimes @work/cache/file", "xattr @work/cache/file", "xattr @bin/farm",
			"symlink-read @token", "symlink-chmod @work/other/file", "hardlink @token", "hardlink @bin/farm", "read /proc/PID/environ", "list /proc/PID/root/",
			"signal PID", "signal-thread PID", "signal-by-handle PID", "signal-parent", "signal-parents-group", "trace PID", "prlimit PID", "priority PID", "affinity PID", "io_uring", "capabilities"},
	}
	for permitted, attempts := range attempts {
		for _, attempt := range attempts {
			t.Run(attempt, func(t *testing.T) {
				control(t, near.fill(attempt))
				for _, mounts := range []bool{true, false} {
					m, out := newMachine(t), newOutput(t)
					exit := must(must(m.commands(t, mounts).Start(m.command(out, near.fill(attempt)))).Wait())
					expect(t, permitted, exit, fmt.Sprintf("mounts %v: %s", mounts, out.rest(t)))
				}
			})
		}
	}
}

func TestGroupMemberGetsMountsOnlyToCreateANamedFile(t *testing.T) {
	m := newMachine(t)
	work := realPath(t.TempDir())
	c := m.commands(t, true)
	c.work, c.keepsGroups = []string{work}, true
	for _, try := range []struct {
		attempt           string
		mounts, permitted bool
	}{
		{"write @bin/result", true, true}, {"read @bin/result", false, true}, {"write @node/new", true, true},
		{"write @writable/new", false, true}, {"write @bin/farm", false, false}, {"write @node/data/new", true, false},
	} {
		out := newOutput(t)
		cmd := m.command(out, try.attempt)
		cmd.Folders = []string{must(os.MkdirTemp(work, ""))}
		if got := c.wantsMounts(cmd); got != try.mounts {
			t.Errorf("%s: mounts %v", try.attempt, got)
		}
		exit := must(must(c.Start(cmd)).Wait())
		if c.noMounts.Load() {
			t.Skip("the system refuses namespaces")
		}
		expect(t, try.permitted, exit, try.attempt+": "+out.rest(t))
	}
}

// TestMountsLeaveTheSurroundingsUsable also shows that mounts protect by themselves: no folder of
// tasks is near.
func TestMountsLeaveTheSurroundingsUsable(t *testing.T) {
	m := newMachine(t)
	work := realPath(t.TempDir())
	c := m.commands(t, true)
	c.work = []string{work}
	try := func(attempt string, permitted bool) {
		out := newOutput(t)
		cmd := m.command(out, attempt)
		cmd.Folders = []string{must(os.MkdirTemp(work, ""))}
		exit := must(must(c.Start(cmd)).Wait())
		if c.noMounts.Load() {
			t.Skip("the system refuses namespaces")
		}
		expect(t, permitted, exit, attempt+": "+out.rest(t))
	}
	for _, attempt := range []string{"write @new", "write @node/new", "rename @new", "read @node/../readable/file"} {
		try(attempt, true)
	}
	for _, attempt := range []string{"read @node/data/key", "write @node/data/new", "read @token", "write @token", "remove @token", "write @bin/farm", "rename @bin/farm",
		"rename @bin", "rename @node", "rename @node/data", "hardlink @bin/farm", "chmod @node/data", "fchmod @bin/farm"} {
		try(attempt, false)
	}
	check(os.Rename(m.path("new.moved"), m.path("token"))) // this removes the mount
	try("read @token", false)
}

func TestSupervisorFollowsChanges(t *testing.T) {
	m := newMachine(t)
	c := m.commands(t, false)
	try := func(attempt string, permitted bool, folder string) {
		t.Helper()
		out := newOutput(t)
		cmd := m.command(out, attempt)
		cmd.Folders = []string{m.path(folder)}
		expect(t, permitted, must(must(c.Start(cmd)).Wait()), out.rest(t))
	}
	try("chmod @work/other/file", true, "work/other")
	first := c.idle[0]
	try("read @work/other/file", false, "work/own")
	try("chmod @work/other/file", false, "work/own")
	check(errors.Join(os.WriteFile(m.path("later"), nil, 0o600), os.Link(m.path("token"), m.path("alias"))))
	try("read @later", true, "work/own")
	try("read @token", false, "work/own")
	if len(c.idle) != 1 || c.idle[0] != first {
		t.Error("the commands had several supervisors")
	}
}

func TestEndOfACommand(t *testing.T) {
	m := newMachine(t)
	c := m.commands(t, true)
	if exit := must(must(c.Start(m.command(newOutput(t), "compute 7"))).Wait()); exit.String() != "exit code 7" || exit.CPU < 30*time.Millisecond {
		t.Errorf("%v, %+v", exit, exit.Usage)
	}
	if exit := must(must(c.Start(m.command(newOutput(t), "touch 100"))).Wait()); exit.Peak < 100<<20 || exit.Peak > 150<<20 {
		t.Errorf("the peak is %d", exit.Peak)
	}
	for name, want := range map[string]error{"no-such-program": syscall.ENOENT, "./missing": syscall.ENOENT, m.path("readable/file"): syscall.EACCES, "true": nil} {
		cmd := m.command(newOutput(t), "")
		cmd.Argv = []string{name, "\xff"}
		_, err := must(c.Start(cmd)).Wait()
		if start, _ := errors.AsType[*StartError](err); !errors.Is(err, want) || want != nil && start.Name != name {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestNoProcessIsLeft ends a command whose grandchild has a session of its own and survives
// SIGTERM.
func TestNoProcessIsLeft(t *testing.T) {
	for _, way := range []string{"stop", "kill", "own end", "supervisor dies", "guard dies", "worker dies"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			c := m.commands(t, true)
			if way == "worker dies" {
				check(os.WriteFile(m.path("work/own/file"), nil, 0o600))
				w, out := startWorker(t, "command", m, "tree")
				out.pid(t)
				out.pid(t)
				check(w.Process.Kill())
				out.rest(t)
				eventually(t, "the folder is removed", func() bool { _, err := os.Stat(m.path("work/own")); return err != nil })
				return
			}
			out := newOutput(t)
			cmd := m.command(out, "tree")
			cmd.Grace = 10 * time.Millisecond
			tree := must(c.Start(cmd))
			tree.mu.Lock()
			guard := tree.pair.guard.Process
			tree.mu.Unlock()
			pids := []int{out.pid(t), out.pid(t)}
			first := pids[0]
			if !strings.Contains(string(procfs.Read(procfs.Path(first, "cmdline"))), "\x00tree\x00") {
				first = pids[1]
			}
			supervisor, _ := procfs.Stat(first)
			var want error
			switch way {
			case "stop":
				tree.Stop()
			case "kill":
				tree.Kill()
			case "own end":
				check(syscall.Kill(first, syscall.SIGINT))
			case "supervisor dies":
				want = ErrSupervisor
				check(syscall.Kill(supervisor, syscall.SIGKILL))
			case "guard dies":
				want = ErrSupervisor
				check(guard.Kill())
			}
			if _, err := tree.Wait(); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
			for _, pid := range pids {
				if syscall.Kill(pid, 0) == nil {
					t.Errorf("process %d is left", pid)
				}
			}
			expect(t, true, must(must(c.Start(m.command(out, "nothing"))).Wait()), "the next command")
		})
	}
}

// The ancestors of a process can end while the guard checks that the process belongs to the
// command.
func TestSIGTERMReachesEachGeneration(t *testing.T) {
	const generations = 60
	m, out := newMachine(t), newOutput(t)
	c := m.command(out, "")
	c.Argv = []string{"/bin/sh", "-c", fmt.Sprintf(`exec 2>/dev/null
	descend() {
		trap 'echo terminated; exit' TERM
		if [ $1 -gt 1 ]; then descend $(($1 - 1)) & else echo $$; fi
		while :; do sleep 1 & wait $!; done
	}
	descend %d`, generations)}
	tree := must(m.commands(t, true).Start(c))
	defer tree.Wait()
	defer tree.Kill()
	out.pid(t)
	tree.Stop()
	for n := range generations {
		if line, err := out.ReadString('\n'); line != "terminated\n" {
			t.Fatalf("after %d generations: %q, %v", n, line, err)
		}
	}
}

func TestSIGTERMComesFirst(t *testing.T) {
	m, out := newMachine(t), newOutput(t)
	tree := must(m.commands(t, true).Start(m.command(out, "tree")))
	a, b := out.pid(t), out.pid(t)
	tree.Stop()
	if line, _ := out.ReadString('\n'); line != "terminated\n" {
		t.Errorf("the grandchild says %q", line)
	}
	eventually(t, "the first process ends", func() bool { return syscall.Kill(a, 0) != nil || syscall.Kill(b, 0) != nil })
	tree.Kill()
	if exit := must(tree.Wait()); exit.String() != "signal SIGTERM (terminated)" {
		t.Error(exit)
	}
}

func TestProcessThatKeepsMovingIsKilled(t *testing.T) {
	m, out := newMachine(t), newOutput(t)
	tree := must(m.commands(t, true).Start(m.command(out, "hopper 20000")))
	out.pid(t)
	out.pid(t)
	tree.Kill()
	must(tree.Wait())
	if strings.Contains(out.rest(t), "survived") {
		t.Error("it has reached its end")
	}
}

func TestTreeBeyondItsMemoryFailsAlone(t *testing.T) {
	m, out := newMachine(t), newOutput(t)
	c := m.commands(t, true)
	small, large := m.command(out, "hoard 24"), m.command(newOutput(t), "hoarders 24")
	small.Memory, large.Memory = 64<<20, 64<<20
	neighbour := must(c.Start(small))
	out.pid(t)
	if exit := must(must(c.Start(large)).Wait()); !errors.Is(exit.Exceeded, ErrMemory) || exit.Peak < 64<<20 {
		t.Errorf("%v, %v, %+v", exit, exit.Exceeded, exit.Usage)
	}
	eventually(t, "the neighbour is measured", func() bool { return neighbour.Usage().Memory > 24<<20 })
	neighbour.Stop()
	if exit := must(neighbour.Wait()); exit.Exceeded != nil || exit.Signal != syscall.SIGTERM {
		t.Errorf("%v, %v", exit, exit.Exceeded)
	}
}

func TestDeletedFilesOfACommandCount(t *testing.T) {
	m := newMachine(t)
	tree := must(m.commands(t, true).Start(m.command(newOutput(t), "deleted-open")))
	eventually(t, "the file counts", func() bool { return tree.HiddenBytes() > 0 })
	tree.Kill()
	must(tree.Wait())
}

// BenchmarkCommand compares /bin/true with and without the sandbox.
func BenchmarkCommand(b *testing.B) {
	b.Setenv("TMPDIR", filepath.Dir(WorkRoot(""))) // the rules grow with the entries of the folders above
	m := newMachine(b)
	for _, mounts := range []bool{true, false} {
		c, cmd := m.commands(b, mounts), Command{Argv: []string{"/bin/true"}, Folders: m.folders()}
		b.Run(fmt.Sprint("mounts=", mounts), func(b *testing.B) {
			for b.Loop() {
				must(must(c.Start(cmd)).Wait())
			}
		})
	}
	b.Run("plain", func(b *testing.B) {
		for b.Loop() {
			check(exec.Command("/bin/true").Run())
		}
	})
}
