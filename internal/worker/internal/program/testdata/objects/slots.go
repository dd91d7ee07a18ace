package objects

import (
	"bytes"
	"os"
	"runtime"
	"time"
)

// Compute keeps a processor busy for several probes, and returns the process.
func (b *Box) Compute() int {
	for begun := time.Now(); time.Since(begun) < 20*time.Millisecond; {
		b.N++
	}
	return os.Getpid()
}

// Litter leaves 200 MiB of garbage.
func (b *Box) Litter() { runtime.KeepAlive(bytes.Repeat([]byte{1}, 200<<20)) }

// SleepOn holds 150 MiB while it sleeps.
func (b *Box) SleepOn() {
	held := bytes.Repeat([]byte{1}, 150<<20)
	b.Sleep()
	runtime.KeepAlive(held)
}
