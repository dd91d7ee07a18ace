package trouble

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
		case found[r.Deployment]:
		case r.NoWorker:
			remedy := `start a worker with the needs that "farm deployment show '` + r.Deployment + `'" lists`
			f.add(Reads, r.Deployment, remedy, "no worker can run the reads of the deployment %s", r.Deployment)
		default:
			const remedy = `make slow reads quicker, or add workers if "farm worker list" shows busy ones`
			f.add(Reads, r.Deployment, remedy, "reads of %s keep timing out: %d recently, the last in %s", r.Method, r.Timeouts, r.Last)
		}
		found[r.Deployment] = true
	}
}
