package taskopts

// MaxStopAfter is the greatest number of failed inputs at which the farm itself stops a job.
const MaxStopAfter = 100_000
