package scheduler

import "slices"

// A read of a deployed object has no task and no command. These queries give it the rights and the
// workers that a call in the default queue would have.

// CoversMethod checks that a token with the role call applies to a method.
func (t *Token) CoversMethod(method string) Result {
	return t.covers("method", t.Handlers, method)
}

// TakesRead reports whether a worker may get a read of a namespace, however busy it is.
func (s *State) TakesRead(w *Worker, d *Deployment, namespace string) bool {
	lacks := func(need string) bool { return !slices.Contains(w.Has, need) }
	if w.Drain || w.Slots == 0 || slices.ContainsFunc(d.Needs, lacks) {
		return false
	}
	if d.Requires != nil && !w.Offer.Covers(d.Requires.Amounts) {
		return false
	}
	if w.By == "" {
		return true
	}
	token := s.access.tokens.byID[w.By]
	return token != nil && (!token.limitsWorkers() || token.admits(&TaskRecord{Kind: Run, Namespace: namespace}))
}
