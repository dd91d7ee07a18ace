package worker

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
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
		r := outputReader{limit: DefaultOutputBytes}
		for _, w := range writes {
			r.addStderr(&r.streams[1], []byte(w))
		}
		return (&death{status: status, crashMessage: r.streams[1].crashMessage}).describe(Limits{}.withDefaults()).kind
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
		if kind := kindOf(statuses[random.IntN(len(statuses))], writes...); kind != kindMemory {
			t.Fatalf("%q has the cause %s", writes, kind)
		}
	}
	for _, other := range []string{
		"panic: out of memory\n",
		"panic: runtime error: invalid memory address or nil pointer dereference\n[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x1]\n",
		"SIGSEGV: segmentation violation\nPC=0x43ca3d m=3 sigcode=1 addr=0xc000123456\n",
		"fatal error: concurrent map writes\n",
	} {
		if kind := kindOf(exitRuntime<<8, other); kind != kindCrash {
			t.Errorf("%q has the cause %s", other, kind)
		}
	}
}

// TestExhaustedMemory checks the cause with real processes. Chance decides which thread of the
// runtime is the first without memory.
func TestExhaustedMemory(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector needs more memory than a child can have")
	}
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Limits.MemoryBytes = 256 << 20
	})
	l.onReport = settleReport
	random := rand.New(rand.NewPCG(3, 4))
	for i := range 20 {
		name, size := fmt.Sprint("a", i), 100+random.IntN(1500)
		l.send(l.inPrivate(name, fmt.Sprintf("var all [][]byte\nfor {\n\tall = append(all, make([]byte, %d<<20))\n}", size)))
		if e := l.report(name, 1).Outcome.Error; e.GetKind() != kindMemory {
			t.Errorf("pieces of %d MiB: %v", size, e)
		}
	}
}
