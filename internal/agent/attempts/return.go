package attempts

// Decline gives an attempt from Next back to the leader. The later attempts of its namespace build
// on it, so they go back too.
func (t *Tracker) Decline(a *Attempt) {
	if ns := a.Namespace; ns != nil {
		t.returnQueue(ns)
		return
	}
	t.Return(a)
}

// ReturnUnfinished gives back the attempts whose reports still wait for an upload. It also discards
// and returns the running attempts for which the function endsAtOnce returns true.
func (t *Tracker) ReturnUnfinished(endsAtOnce func(*Attempt) bool) {
	for _, a := range t.attemptsAndCalls() {
		hasUnsentReport := a.State == Reported && !a.sent
		if hasUnsentReport || (a.State == Running && endsAtOnce(a)) {
			t.void(a) // with the later attempts of its namespace, which the leader revokes
			t.Return(a)
		}
	}
}
