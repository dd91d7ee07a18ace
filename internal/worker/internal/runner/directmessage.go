package runner

import "farm/internal/work/superstep"

// On the fast path of a loop, one exchange with a process can deliver several messages. These are
// the limits for the messages after the first one. A message that has not begun waits for the next
// exchange.
const (
	maxFurther      = 1024
	maxFurtherBytes = 1 << 20
)

// NextDirectMessages returns the direct messages at the beginning of Further that can run in the
// same exchange as the attempt. The function suits reports whether the process can run a call. The
// caller must hold the lock, also while it uses the result.
func (r *Attempt) NextDirectMessages(suits func(call string) bool) []superstep.DirectMessage {
	size := 0
	for i := range r.Further {
		l := &r.Further[i]
		size += l.BodyBytes()
		if i == maxFurther || size > maxFurtherBytes || !suits(l.Call) {
			return r.Further[:i]
		}
	}
	return r.Further
}
