package process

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
)

// init restarts the process on a thread that is not the main one, if a variable is set. The main
// goroutine keeps the main thread until all packages are initialized.
func init() {
	if os.Getenv("DEATH_TEST") == "" {
		return
	}
	done := make(chan error)
	go func() { done <- SetTimerSlack(NodeTimerSlack) }()
	fmt.Println(<-done, deathSignal)
	os.Exit(0)
}

// TestDeathSignal checks that the process still ends with its parent.
func TestDeathSignal(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // the signal comes when this thread ends
	defer runtime.UnlockOSThread()
	cmd := exec.Command(program)
	cmd.Env = append(os.Environ(), "DEATH_TEST=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	out, err := cmd.Output()
	if want := fmt.Sprintln(nil, int(syscall.SIGTERM)); err != nil || string(out) != want {
		t.Errorf("%q, %v, want %q", out, err, want)
	}
}

// TestMain also acts as the program that restarts itself, if a variable is set.
func TestMain(m *testing.M) {
	if os.Getenv("SLACK_TEST") != "" {
		err := SetTimerSlack(NodeTimerSlack)
		_, left := os.LookupEnv(restartedVariable)
		fmt.Println(os.Getpid(), err, left, os.Args[1:])
		threads, _ := os.ReadDir("/proc/self/task")
		for _, t := range threads {
			if b, err := os.ReadFile("/proc/" + t.Name() + "/timerslack_ns"); err == nil { // not all users can read this file
				fmt.Println(strings.TrimSpace(string(b)))
			}
		}
		return
	}
	os.Exit(m.Run())
}

// TestProcess checks that all threads have the timer slack, that the process keeps its ID
// and arguments, and that the environment stays clean.
func TestProcess(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, env := range []string{"SLACK_TEST=1", restartedVariable + "=1"} {
		cmd := exec.Command(program, "a", "b c")
		cmd.Env = append(os.Environ(), "SLACK_TEST=1", env)
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		if want := fmt.Sprint(cmd.Process.Pid, " <nil> false [a b c]"); lines[0] != want {
			t.Errorf("%q, want %q", lines[0], want)
		}
		want := fmt.Sprint(NodeTimerSlack.Nanoseconds())
		if env == restartedVariable+"=1" { // SetTimerSlack has already tried
			want = "50000" // the default
		}
		for _, l := range lines[1:] {
			if l != want {
				t.Errorf("%s: a thread has %s", env, l)
			}
		}
		if len(lines) == 1 {
			t.Log("what threads have is not to be seen here")
		}
	}
}

// childSlack returns the timer slack that a new process gets, in nanoseconds.
func childSlack(t *testing.T) string {
	out, err := exec.Command("cat", "/proc/self/timerslack_ns").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func TestInherit(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before, during := childSlack(t), ""
	err := InheritTimerSlack(7*NodeTimerSlack, func() error { during = childSlack(t); return os.ErrClosed })
	if after := childSlack(t); during != fmt.Sprint(7*NodeTimerSlack.Nanoseconds()) || after != before || !errors.Is(err, os.ErrClosed) {
		t.Errorf("processes had a slack of %s, then %s, then %s: %v", before, during, after, err)
	}
}

func TestWithout(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	for slack, want := range map[time.Duration]time.Duration{NodeTimerSlack: usualSlack, 7 * NodeTimerSlack: 7 * NodeTimerSlack, time.Microsecond: time.Microsecond} {
		if err := setThreadSlack(slack); err != nil {
			t.Fatal(err)
		}
		var during string
		err := WithoutTimerSlack(func() error { during = childSlack(t); return os.ErrClosed })
		if after := childSlack(t); during != fmt.Sprint(want.Nanoseconds()) || after != fmt.Sprint(slack.Nanoseconds()) || !errors.Is(err, os.ErrClosed) {
			t.Errorf("with a slack of %v, processes had %s, then %s: %v", slack, during, after, err)
		}
	}
}
