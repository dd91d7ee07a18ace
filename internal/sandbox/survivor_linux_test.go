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

// A killed process stays until its tracer has seen its end. So a tracer stands in for a file server that hangs.
func TestSurvivorInTheSandbox(t *testing.T) {
	killPatience = time.Millisecond
	defer func() { killPatience = KillPatience }()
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
