package api

// ExactResults returns the value of the field Task.Exact for the outcome of a task: its results in
// farm's own encoding, for values that JSON cannot hold completely. job is empty for a task outside
// jobs.
func ExactResults(o *Outcome, job string) [][]byte {
	if job != "" && len(o.Encoded) > 0 {
		return o.Encoded
	}
	return o.Exact
}
