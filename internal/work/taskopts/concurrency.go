package taskopts

// MaxConcurrency is the greatest limit for the running attempts of a job.
const MaxConcurrency = 1_000_000
