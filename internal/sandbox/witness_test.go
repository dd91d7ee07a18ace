//go:build linux && (amd64 || arm64)

package sandbox

import (
	"os"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestWitnessKnowsASignalAtOnce(t *testing.T) {
	for s := range EndingSignals.All() {
		w := must(StartWitness())
		dumpsCore := s == syscall.SIGQUIT || s == syscall.SIGXCPU // the kernel hides these for a moment before the death
		check(syscall.Kill(w.Pid(), s))
		for w.Signal() == 0 {
			if !dumpsCore && !w.Signalled() {
				t.Fatalf("%v is unknown while the witness dies", s)
			}
			runtime.Gosched()
		}
		if w.Signal() != s || !w.Signalled() {
			t.Errorf("it has died of %v instead of %v", w.Signal(), s)
		}
	}
}

func TestWitnessNeedNotRun(t *testing.T) {
	w := must(StartWitness())
	defer w.Close()
	for _, harmless := range []syscall.Signal{syscall.SIGCONT, syscall.SIGWINCH, syscall.SIGSTOP} {
		check(syscall.Kill(w.Pid(), harmless))
		if w.Signalled() {
			t.Errorf("%v counts", harmless)
		}
	}
	check(unix.Waitid(unix.P_PID, w.Pid(), new(unix.Siginfo), unix.WSTOPPED, nil))
	check(syscall.Kill(w.Pid(), syscall.SIGTERM))
	if !w.Signalled() || w.Signal() != 0 {
		t.Errorf("signalled is %t, and it has died of %v", w.Signalled(), w.Signal())
	}
}

// BenchmarkWitness measures what the witness adds to each command.
func BenchmarkWitness(b *testing.B) {
	w := must(StartWitness())
	defer w.Close()
	for b.Loop() {
		w.Signalled()
	}
}

func TestWitnessRecordsSIGCONT(t *testing.T) {
	w := must(StartWitness())
	defer w.Close()
	check(syscall.Kill(os.Getpid(), syscall.SIGCONT))
	eventually(t, "the signal is noted", func() bool { return !w.Continued().IsZero() })
	if w.Signalled() {
		t.Error("the witness has a signal")
	}
}
