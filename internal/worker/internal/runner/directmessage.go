package runner

import "farm/internal/work/superstep"

// Limits of the direct messages that follow the first one in an exchange. A direct message that has
// not begun waits for the next exchange.
const (
	maxFurther      = 1024
	maxFurtherBytes = 1 << 20
)

// NextDirectMessages returns the direct messages at the beginning of Further that can run in the
// same exchange as the attempt. suits reports whether the process can run a call. The caller must
// hold the lock, also while it uses the result.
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
