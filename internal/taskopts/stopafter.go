package taskopts

import "errors"

// MaxStopAfter is the greatest number of failed inputs at which the farm itself stops a job.
const MaxStopAfter = 100_000

// JobRulesLevel is the feature level from which the farm stops jobs, and from which a job waits for the task that begins its fold.
const JobRulesLevel = 4

// ErrStopAfterLevel is the error for a job with a limit of failed inputs that no client applies, in a farm below JobRulesLevel.
var ErrStopAfterLevel = errors.New("--max-failures (StopAfter) of a detached job needs feature level 4: upgrade all nodes, or wait for the results")
