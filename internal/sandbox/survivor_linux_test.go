package sandbox

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A killed process stays until its tracer has seen its end. So a tracer stands in for a file server
// that hangs.
func TestSurvivorInTheSandbox(t *testing.T) {
	killTimeout = time.Millisecond
	defer func() { killTimeout = KillTimeout }()
	m, out := newMachine(t), newOutput(t)
	tree := must(m.commands(t, false).Start(m.script(out, "echo $$ >pid; exec sleep 600")))
	defer tree.Kill()
	pid := 0
	for end := time.Now().Add(time.Minute); pid == 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the command does not start")
		}
		text, _ := os.ReadFile(m.path("work/own/pid"))
		pid, _ = strconv.Atoi(strings.TrimSpace(string(text)))
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.PtraceSeize(pid); err != nil {
		t.Skipf("this system forbids tracing: %v", err)
	}
	defer func() { must(unix.Wait4(pid, nil, unix.WALL, nil)) }()
	tree.Kill()
	select {
	case <-tree.Done():
	case <-time.After(time.Minute):
		t.Fatal("the command does not end")
	}
	if exit := must(tree.Wait()); !errors.Is(exit.Exceeded, ErrSurvivor) {
		t.Errorf("%v, %v", exit, exit.Exceeded)
	}
}

func TestProgramThatSurvivesSIGKILL(t *testing.T) {
	killTimeout = time.Millisecond
	defer func() { killTimeout = KillTimeout }()
	out := newOutput(t)
	p := start(t, newMachine(t).program(out, "wait"))
	out.pid(t)
	// This process is the parent, and would see the end of a traced first thread. So it traces
	// another thread.
	thread := 0
	for _, entry := range must(os.ReadDir("/proc/" + strconv.Itoa(p.Pid()) + "/task")) {
		if id := must(strconv.Atoi(entry.Name())); id != p.Pid() {
			thread = id
		}
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.PtraceSeize(thread); err != nil {
		t.Skipf("this system forbids tracing: %v", err)
	}
	p.Kill()
	select {
	case <-p.Done():
	case <-time.After(time.Minute):
		t.Error("the program does not end")
	}
	if err := unix.Kill(p.Pid(), 0); err != nil {
		t.Errorf("the program has not survived: %v", err)
	}
	must(unix.Wait4(thread, nil, unix.WALL, nil))
	eventually(t, "the survivor is reaped", func() bool { return unix.Kill(p.Pid(), 0) != nil })
	if exit := p.Wait(); exit.Signal != unix.SIGKILL {
		t.Error(exit)
	}
}
