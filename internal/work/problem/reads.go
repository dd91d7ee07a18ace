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
	reported := map[string]bool{}
	for _, reads := range f.Reads {
		if reported[reads.Deployment] {
			continue
		}
		reported[reads.Deployment] = true
		if reads.NoWorker {
			needs := remedy{"See its needs", showDeployment(reads.Deployment)}
			f.add(Reads, reads.Deployment, needs, "no worker can run the reads of the deployment %s", reads.Deployment)
		} else {
			load := remedy{"See whether the workers are busy", "farm worker list"}
			f.add(Reads, reads.Deployment, load, "reads of %s keep timing out, %d of them recently, the last in %s", reads.Method, reads.Timeouts, reads.Last)
		}
	}
}
