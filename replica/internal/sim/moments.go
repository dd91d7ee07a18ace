package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// A superstep lasts a few milliseconds, so events at random times rarely meet a particular one. An
// event can therefore wait for a moment of the interval loop. Event.When has the form MOMENT@ROUND.
// For example, this worker gets SIGTERM one second after any worker has begun a message of round 8,
// or of a later round, on the fast path:
//
//	1s leave who=w1 when=sprinted-message@8

// Moments at which a worker receives a task that runs no code.
const (
	atOpening = "opening"
	atReport  = "report"
	atStore   = "store"
)

// superstepNames maps the operation of a call to the moment at which a worker begins it. The plain
// name matches in each kind of round. With the prefix "sprinted-" it matches only on the fast path
// (a sprint in protobuf), and with "drafted-" only for a task in a store interval.
var superstepNames = map[string]string{opTurn: "part", opPay: "message", opGreet: "message", opThank: "answer"}

// followAssignment starts the events that wait for the assignment of a task that runs no code. Such
// a task opens the fast path, reports its rounds, or stores a member.
func (w *world) followAssignment(place *api.StepPlace) {
	switch round := int(place.GetRound()); {
	case place.GetOpensSprint() != 0:
		w.reachMoment(atOpening, round)
	case place.GetReportsSprint() != 0:
		w.reachMoment(atReport, round)
	case place.GetStores():
		w.reachMoment(atStore, round)
	}
}

// followCall starts the events that wait for a call that a worker begins.
func (w *world) followCall(a *attempts.Attempt, op string) {
	name, round := superstepNames[op], a.Place().Round
	w.reachMoment(name, round)
	if a.OnFastPath {
		w.reachMoment("sprinted-"+name, round)
	} else if a.InStoreInterval() {
		w.reachMoment("drafted-"+name, round)
	}
}

// reachMoment schedules the events that wait for a moment.
func (w *world) reachMoment(moment string, round int) {
	w.waitingEvents = slices.DeleteFunc(w.waitingEvents, func(e *Event) bool {
		if !e.waitsFor(moment, round) {
			return false
		}
		w.schedule(e, w.now+e.At)
		return true
	})
}

func (e *Event) waitsForMoment() bool { return e.When != "" }

func (e *Event) waitsFor(moment string, round int) bool {
	name, from, _ := strings.Cut(e.When, "@")
	first, _ := strconv.Atoi(from)
	return name == moment && round >= first
}

// describeWaiting returns the moments that have not come, for the report of a history that does not
// end.
func (w *world) describeWaiting() (list []string) {
	for _, e := range w.waitingEvents {
		list = append(list, fmt.Sprintf("%s waits for the moment %s", e.Do, e.When))
	}
	return list
}
