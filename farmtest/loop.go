package farmtest

import (
	"fmt"
	"slices"

	"farm/internal/work/round"
)

// roundState is one round of a loop.
type roundState struct {
	number    int // from 1
	group     []string
	stopVotes map[string]bool // the namespaces that have called farm.VoteToStop
}

// placeOf returns the number of the round and the position of a namespace in its group, which is -1
// outside the group. For a nil r, which means a call outside any loop, it returns the zero Place.
func (r *roundState) placeOf(namespace string) round.Place {
	if r == nil {
		return round.Place{}
	}
	return round.Place{Round: r.number, Position: slices.Index(r.group, namespace), Group: r.group}
}

// Loop stands for a step with --rounds. Each round calls the method in all namespaces of the group,
// and then delivers their messages. Loop returns the number of complete rounds. It ends early if
// all namespaces call farm.VoteToStop in one round, or with the first error of the method.
func (f *Farm) Loop(group []string, rounds int, method any, args ...any) (done int, err error) {
	f.t.Helper()
	distinct := slices.Compact(slices.Sorted(slices.Values(group)))
	if rounds < 1 || len(group) == 0 || len(distinct) < len(group) {
		f.t.Fatalf("farmtest: a loop needs at least one round, and a group of different namespaces")
	}
	for done < rounds {
		r := &roundState{number: done + 1, group: group, stopVotes: map[string]bool{}}
		if err := f.runRound(r, method, args); err != nil {
			return done, err
		}
		done++
		if len(r.stopVotes) == len(group) {
			break
		}
	}
	return done, nil
}

// runRound calls the method in each namespace of the group, and only then delivers their messages.
func (f *Farm) runRound(r *roundState, method any, args []any) error {
	f.t.Helper()
	for _, namespace := range r.group {
		call := f.newCall(namespace, method, args)
		call.round = r
		if _, err := f.runAttempt(call); err != nil {
			return fmt.Errorf("round %d in %s: %w", r.number, namespace, err)
		}
	}
	f.Advance(0) // delivers the messages without moving the clock
	for _, d := range f.waiting {
		if d.round == r {
			f.t.Fatalf("farmtest: round %d cannot end, because %s in %q still waits", r.number, d.Call, d.Namespace)
		}
	}
	return nil
}
