package main

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"farm/tools/dist/internal/testcmd"
)

// unitValues returns the values of all lines of a unit that set a key.
func unitValues(unit, key string) (values []string) {
	for line := range strings.SplitSeq(unit, "\n") {
		if value, ok := strings.CutPrefix(line, key+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

func TestUnitIsValidAndHardened(t *testing.T) {
	testcmd.Need(t, "systemd-analyze")
	for _, name := range []string{"farm.service", "farm-worker.service"} {
		unit, file := testcmd.Read(t, unpacked(t, "packaging/"+name)), filepath.Join(t.TempDir(), name)
		testcmd.Write(t, file, strings.ReplaceAll(unit, "/usr/bin/farm", unpacked(t, "farm")))
		testcmd.Run(t, "", "chmod", "644", file)
		// An unknown key or value is only a warning.
		if out, err := exec.Command("systemd-analyze", "verify", "--man=no", file).CombinedOutput(); err != nil || strings.Contains(string(out), name) {
			t.Errorf("%v: %s", err, out)
		}
		testcmd.Run(t, "", "systemd-analyze", "security", "--offline=yes", "--threshold=20", file) // of 100
	}
}

// The Go runtime ends a process in the same way after SIGABRT and after a panic.
func TestUnitRestartsACrashedNode(t *testing.T) {
	unit, a := testcmd.Read(t, unpacked(t, "packaging/farm.service")), freeAddresses(3)
	node := exec.Command("sh", "-c", `ulimit -c 0; exec "$@"`, "sh", unpacked(t, "farm"), "node", "--open", "--data", t.TempDir(), "--listen", a[0], "--raft", a[1], "--http", a[2])
	node.Env = append(unitValues(unit, "Environment"), "PATH=/usr/bin")
	start(t, node)
	awaitStatus(t, "http://"+a[2]+"/livez", http.StatusOK)
	node.Process.Signal(syscall.SIGABRT)
	node.Wait()
	final := strings.Fields(unitValues(unit, "RestartPreventExitStatus")[0])
	if slices.Contains(final, strconv.Itoa(node.ProcessState.ExitCode())) {
		t.Errorf("a crash ends with %v, which prevents a restart", node.ProcessState)
	}
}

// systemCalls replaces systemd's groups, such as @process, by their calls.
func systemCalls(t *testing.T, names []string) (calls []string) {
	for _, name := range names {
		if name[0] != '@' {
			calls = append(calls, name)
			continue
		}
		list := regexp.MustCompile(`#.*`).ReplaceAllString(testcmd.Run(t, "", "systemd-analyze", "syscall-filter", name), "")
		calls = append(calls, systemCalls(t, strings.Fields(list)[1:])...)
	}
	return calls
}

// checkCalls checks that a unit allows the system calls in a log of strace, and that these build a
// sandbox.
func checkCalls(t *testing.T, unit, log string) {
	var allowed []string
	for _, filter := range unitValues(testcmd.Read(t, unpacked(t, "packaging/"+unit)), "SystemCallFilter") {
		names, denies := strings.CutPrefix(filter, "~")
		if calls := systemCalls(t, strings.Fields(names)); denies {
			allowed = slices.DeleteFunc(allowed, func(call string) bool { return slices.Contains(calls, call) })
		} else {
			allowed = append(allowed, calls...)
		}
	}
	calls := testcmd.Read(t, log)
	testcmd.Contains(t, calls, " seccomp(", " landlock_create_ruleset(")
	for _, m := range regexp.MustCompile(`(?m)^\d+ +(\w+)\(`).FindAllStringSubmatch(calls, -1) {
		if !slices.Contains(allowed, m[1]) {
			t.Errorf("%s denies %s", unit, m[1])
			allowed = append(allowed, m[1])
		}
	}
}

// Tests cannot start systemd, so strace records the calls that the units would deny. A node or
// worker would still work without some of them, but its cells would lose a part of their sandbox.
func TestUnitAllowsTheSandbox(t *testing.T) {
	testcmd.Need(t, "systemd-analyze", "strace")
	farm, a, log := unpacked(t, "farm"), freeAddresses(3), filepath.Join(t.TempDir(), "calls")
	start(t, exec.Command("strace", "--follow-forks", "--output", log, farm, "node", "--open", "--data", t.TempDir(), "--listen", a[0], "--raft", a[1], "--http", a[2]))
	awaitStatus(t, "http://"+a[2]+"/readyz", http.StatusOK)
	awaitStatus(t, "http://"+a[2]+"/metrics", http.StatusOK)
	testcmd.Contains(t, testcmd.Run(t, "", farm, "exec", "--addr", a[0], "c0", "6*7"), "42")
	checkCalls(t, "farm.service", log)

	log = filepath.Join(t.TempDir(), "calls")
	start(t, exec.Command("strace", "--follow-forks", "--output", log, farm, "worker", "--join", a[0], "--label", "traced=1"))
	testcmd.Contains(t, testcmd.Run(t, "", farm, "submit", "--timeout", "2m", "--addr", a[0], "--label", "traced=1", "-c", "6*7"), "42")
	checkCalls(t, "farm-worker.service", log)
}
