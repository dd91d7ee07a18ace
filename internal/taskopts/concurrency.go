package taskopts

import "errors"

// MaxConcurrency is the greatest limit for the running attempts of a job.
const MaxConcurrency = 1_000_000

// ConcurrencyLevel is the feature level from which a job can have such a limit.
const ConcurrencyLevel = 4

// ErrConcurrencyLevel is the error for the limit of a job in a farm below ConcurrencyLevel.
var ErrConcurrencyLevel = errors.New(`-j (Concurrency) needs feature level 4: upgrade all nodes, or run "farm queue set --concurrency N NAME" and use --queue NAME`)

// RemovalLevel is the feature level from which jobs can be removed.
const RemovalLevel = 4

// ErrRemovalLevel is the reason why a farm below RemovalLevel removes no job.
var ErrRemovalLevel = errors.New(`the removal of jobs needs feature level 4: upgrade all nodes, or use "farm task remove --job"`)
