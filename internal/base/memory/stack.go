package memory

// This file saves short goroutines the repeated growth of their stacks.

// frameBytes is the size of a frame that needs a stack of 16 KiB.
const frameBytes = 10 << 10

// GrowStack enlarges the stack of the calling goroutine in one step. Call it at the start of the
// goroutine, where that is cheap. Otherwise the runtime doubles the stack several times in deep
// calls, and adjusts all their frames each time.
//
//go:noinline
func GrowStack() {
	var frame [frameBytes]byte
	keepFrame(&frame)
}

// keepFrame prevents the compiler from removing the frame.
//
//go:noinline
func keepFrame(*[frameBytes]byte) {}
