package taskopts

import "time"

// A read calls a method of a deployed object without a task. Its only option is the timeout.
const (
	ReadTimeout    = 30 * time.Second // of a read that states none
	MaxReadTimeout = 10 * time.Minute
)
