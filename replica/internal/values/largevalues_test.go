package values

import (
	"runtime/debug"
	"testing"

	"farm/scheduler/record"
)

// A node with little memory loads few values at a time, but admits a value of any size.
func TestLargeValuesFollowTheMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(800 << 20))
	n := New(t.Context(), nil, nil)
	for _, size := range []int64{100 << 20, record.MaxValueBytes} {
		release, err := n.ReserveMemory(size)
		if err != nil {
			t.Fatal(err)
		}
		if n.largeValues.TryAcquire(1) {
			t.Fatalf("there is room beside %d bytes", size)
		}
		release()
	}
}
