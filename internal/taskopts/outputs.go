package taskopts

import "errors"

// The feature levels from which a failed task can keep its files, and from which a retry can change the timeout.
const (
	FailedFilesLevel  = 4
	RetryTimeoutLevel = 4
)

// The errors for a farm below these levels.
var (
	ErrFailedFilesLevel  = errors.New("--keep-failed-files (KeepFailedFiles) needs feature level 4: upgrade all nodes")
	ErrRetryTimeoutLevel = errors.New("a retry with another timeout needs feature level 4: upgrade all nodes, or start a new job")
)
