package runner

import "farm/internal/work/superstep"

// On the fast path of a loop, one exchange with a process can deliver several messages. These are
// the limits for the messages after the first one. A message that has not begun waits for the next
// exchange.
const (
	maxFurther      = 1024
	maxFurtherBytes = 1 << 20
)

// NextDirectMessages returns the direct messages that can run in the same exchange as the attempt.
// They are a prefix of a.Further, the messages that wait behind the attempt. canRun reports whether
// the process can run a call. The caller must hold the lock, also while it uses the result.
func (a *Attempt) NextDirectMessages(canRun func(call string) bool) []superstep.DirectMessage {
	size := 0
	for i := range a.Further {
		message := &a.Further[i]
		size += message.BodyBytes()
		if i == maxFurther || size > maxFurtherBytes || !canRun(message.Call) {
			return a.Further[:i]
		}
	}
	return a.Further
}
