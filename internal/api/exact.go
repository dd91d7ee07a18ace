package api

// ExactResults returns the value of Task.exact for the outcome of a task. job is empty for a task
// outside jobs.
func ExactResults(o *Outcome, job string) [][]byte {
	if job != "" && len(o.Encoded) > 0 {
		return o.Encoded
	}
	return o.Exact
}
