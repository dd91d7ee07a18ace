package taskopts

import "time"

// NoTimeLimit is the time limit of a command that has none. It is higher than all others.
const NoTimeLimit = MaxAhead + 1

// TimeLimit returns the time limit of a task with this timeout, which can be 0.
func TimeLimit(timeout time.Duration, isCommand bool) time.Duration {
	switch {
	case timeout != 0:
		return timeout
	case isCommand:
		return NoTimeLimit
	}
	return DefaultTimeout
}
