package subprocess

import (
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"farm/internal/worker/internal/outcome"
)

// TestMessagesOfExhaustedMemory checks the cause for the messages of a runtime without memory,
// also if a second thread fails at the same time and the process ends in the middle of its message.
func TestMessagesOfExhaustedMemory(t *testing.T) {
	// Each element is one write of the runtime.
	messages := [][]string{
		{"fatal error: ", "runtime: out of memory", "\n"},
		{"fatal error: ", "runtime: cannot allocate memory", "\n"},
		{"fatal error: ", "failed to reserve page summary memory", "\n"},
		{"SIGSEGV: segmentation violation\n", "PC=0x43ca3d m=3 sigcode=1", " addr=0x0", "\n"},
		{"fatal error: ", "unexpected signal during runtime execution", "\n", "[signal SIGSEGV: segmentation violation", " code=0x1 addr=0x18 pc=0x43ca3d]\n"},
		{"runtime/cgo: ", "pthread_create failed: Resource temporarily unavailable", "\n"},
	}
	kindOf := func(status syscall.WaitStatus, writes ...string) string {
		r := Output{keepBytes: 64 << 10}
		for _, w := range writes {
			r.addStderr(&r.streams[1], []byte(w))
		}
		return (&Death{Status: status, CrashMessage: r.streams[1].crashMessage}).Describe("the cell", 1<<30, 1<<20).Kind
	}
	random := rand.New(rand.NewPCG(1, 2))
	statuses := []syscall.WaitStatus{exitRuntime << 8, syscall.WaitStatus(syscall.SIGABRT), syscall.WaitStatus(syscall.SIGSEGV)}
	for range 2000 {
		threads := [2][]string{messages[random.IntN(len(messages))], messages[random.IntN(len(messages))]}
		var writes []string
		for len(threads[0]) > 0 {
			if i := random.IntN(2); len(threads[i]) > 0 {
				writes, threads[i] = append(writes, threads[i][0]), threads[i][1:]
			}
		}
		if kind := kindOf(statuses[random.IntN(len(statuses))], writes...); kind != outcome.Memory {
			t.Fatalf("%q has the cause %s", writes, kind)
		}
	}
	for _, other := range []string{
		"panic: out of memory\n",
		"panic: runtime error: invalid memory address or nil pointer dereference\n[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x1]\n",
		"SIGSEGV: segmentation violation\nPC=0x43ca3d m=3 sigcode=1 addr=0xc000123456\n",
		"fatal error: concurrent map writes\n",
	} {
		if kind := kindOf(exitRuntime<<8, other); kind != outcome.Crash {
			t.Errorf("%q has the cause %s", other, kind)
		}
	}
}

// TestNoMemoryForAThread checks the cause for the crash message of a program with cgo that
// has no memory for a new thread.
func TestNoMemoryForAThread(t *testing.T) {
	var s Output
	s.keepBytes = 64 << 10
	c := &s.streams[1]
	s.addStderr(c, []byte("printed before\nruntime/cgo: pthread_create failed: Resource temporarily unavailable\nSIGABRT: abort\nPC=0x7f661563deec m=4 sigcode=18446744073709551610\n"))
	d := &Death{Status: exitRuntime << 8, CrashMessage: cutTrace(c.crashMessage)}
	f := d.Describe("the cell", 512<<20, 1<<20)
	if f.Kind != outcome.Memory || !strings.HasPrefix(f.Message, "out of memory: limit 512MiB") {
		t.Errorf("%s: %s", f.Kind, f.Message)
	}
}

func TestOutputOfAFault(t *testing.T) {
	const fault = "SIGSEGV: segmentation violation\nPC=0x43ca3d m=3 sigcode=1 addr="
	for address, want := range map[string]string{"0x0": "fatal error: runtime: out of memory\n", "0xc000123456": fault + "0xc000123456\n"} {
		s := Output{keepBytes: 64 << 10}
		s.addStderr(&s.streams[1], []byte("before\n"+fault+address+"\n\ngoroutine 0 [idle]:\n"))
		if _, stderr := s.End(true); string(stderr.Kept) != "before\n"+want {
			t.Errorf("at %s: %q", address, stderr.Kept)
		}
	}
}
