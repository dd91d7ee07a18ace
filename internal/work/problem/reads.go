package problem

// FailingReads is a method of a deployment whose reads get no answer.
type FailingReads struct {
	Deployment, Method string
	NoWorker           bool   // no worker can run them; the following fields are then empty
	Timeouts           int    // recent ones, including callers that gave up after a long wait
	Last               string // namespace of the last timeout
}

// reads adds one problem for each deployment whose reads get no answer. It names the first method.
func (f *finder) reads() {
	found := map[string]bool{}
	for _, r := range f.Reads {
		switch {
		case found[r.Deployment]: // the deployment already has its problem
		case r.NoWorker:
			needs := remedy{"See its needs", showDeployment(r.Deployment)}
			f.add(Reads, r.Deployment, needs, "no worker can run the reads of the deployment %s", r.Deployment)
		default:
			load := remedy{"See whether the workers are busy", "farm worker list"}
			f.add(Reads, r.Deployment, load, "reads of %s keep timing out, %d of them recently, the last in %s", r.Method, r.Timeouts, r.Last)
		}
		found[r.Deployment] = true
	}
}
