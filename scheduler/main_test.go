package scheduler_test

import (
	"runtime"
	"testing"
)

const ballastBytes = 64 << 20

// Most tests have a tiny heap, and would spend a quarter of their time in the garbage collector. The
// ballast makes collections rare. Unlike a higher GOGC, it does not multiply the heap of large tests.
func TestMain(m *testing.M) {
	ballast := make([]byte, ballastBytes)
	m.Run()
	runtime.KeepAlive(ballast)
}
