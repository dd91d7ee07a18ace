package scheduler

import "bytes"

// A reservation is a task of the kind Commit that has no Body yet. With it, a client whose transaction
// keeps meeting conflicts waits for its turn like any other transaction. When the reservation is first in
// all its lines it is granted, and nothing passes it. The client then reads, and submits its Commit with
// the same ID. Until then it repeats the submission of the reservation, which renews the deadline. So the
// places of a dead client are soon free.

// ReservationLease is the time for which a reservation lasts without a renewal, in nanoseconds.
const ReservationLease = 10 * second

// Reserve returns the submission of a reservation.
func Reserve(id string, namespaces []string) *Submit {
	var t TaskRecord
	a := &Access{}
	for _, name := range namespaces {
		a.Writes = append(a.Writes, Write{Namespace: name})
	}
	t.addImports(a)
	t.options().Within = ReservationLease
	return &Submit{ID: id, Kind: Commit, Options: t.Options}
}

// Reserves reports whether the task is a reservation whose Commit has not arrived.
func (t *TaskRecord) Reserves() bool {
	return t.Kind == Commit && len(t.Body) == 0 && t.timing().Within > 0
}

// Granted reports whether the task is a reservation that holds its namespaces.
func (t *TaskRecord) Granted() bool {
	return t.Kind == Commit && t.IsTransaction() && t.Options.Sharing.granted
}

// continues reports whether the submission of a Commit renews or completes a reservation.
func (l taskTable) continues(c *Submit, by string, level uint64) bool {
	t := l.byID[c.ID]
	return level >= Reservations && t != nil && t.Reserves() && t.By == by && len(c.Body) <= MaxBodyBytes
}

// continueReservation renews a reservation, or gives it its Body.
func (s *State) continueReservation(t *TaskRecord, body []byte) Result {
	s.deadlines.remove(t)
	t.setDeadline(s.Clock)
	s.deadlines.add(t)
	s.touch(t)
	t.Body = bytes.Clone(body)
	if len(t.places) > 0 || t.Granted() { // otherwise it waits for its start time or for other tasks
		s.enqueueIfFirst(t)
	}
	return Result{Code: OK, Order: t.Order}
}

// grant lets a reservation hold the namespaces in whose lines it is first.
func (s *State) grant(t *TaskRecord) {
	if !t.Granted() {
		t.Options.Sharing.granted = true
		s.touch(t)
	}
}
