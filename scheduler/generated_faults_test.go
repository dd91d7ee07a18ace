package scheduler_test

import "testing"

// The promises are only as good as the histories. Release 0.9 has broken them in these ways, and
// its rules stay in the code as level 9. So ordinary histories must reveal each of these faults.
func TestGeneratedHistoriesFindKnownFaults(t *testing.T) {
	const faultyLevel = 9
	for _, c := range []struct {
		fault   string
		subject *subject
		kind    faultKind
		cause   string // the same history keeps the promise without this feature or action
	}{
		{"a sender's next message overtakes a withheld one", &stepSubject, overtakenBySender, "step"},
		{"the driver's next part overtakes messages", &stepSubject, overtakenByClient, "waiting driver"},
		{"an undo deletes the message of a sender outside its group", &stepSubject, lostMessage, "undo a step"},
		{"a resumption replaces the resources of a message", &loopSubject, overbooked, "resumption"},
		{"yielded inputs outrank other users", &turnSubject, missedTurn, "yield"},
		{"a map stops the single tasks of other users", &turnSubject, starved, "map of a colleague"},
		{"other work stops a running loop", &loopSubject, starved, "loop"},
		{"yielded inputs run behind later ones", &turnSubject, inputsOutOfOrder, "yield"},
		{"a loop stands still after a withheld request has expired", &loopSubject, unseenStandstill, "relative deadline"},
		{"a removal deletes the failed batch of a job", &jobSubject, lostFailure, "remove"},
	} {
		t.Run(c.fault, func(t *testing.T) {
			for p := range plansAbout(c.subject) {
				p = p.without("paused restore") // it would raise the level
				detail := p.play(faultyLevel).fault(c.kind)
				if detail != "" && p.without(c.cause).play(faultyLevel).fault(c.kind) == "" {
					t.Logf("seed %d: %s", p.seed, detail)
					return
				}
			}
			t.Errorf("no history shows that %s", c.kind)
		})
	}
}
