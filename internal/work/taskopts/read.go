package taskopts

import "time"

// The timeout is the only option of the read of a deployed object.
const (
	ReadTimeout    = 30 * time.Second // of a read that states none
	MaxReadTimeout = 10 * time.Minute
)
