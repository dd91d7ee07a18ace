package farmtest

import (
	"fmt"
	"slices"

	"farm/internal/work/round"
)

// roundState is one round of a loop.
type roundState struct {
	number int
	group  []string
	votes  map[string]bool // by namespace
}

// placeOf returns the place of a namespace in a round, which can be nil.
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
		r := &roundState{number: done + 1, group: group, votes: map[string]bool{}}
		if err := f.runRound(r, method, args); err != nil {
			return done, err
		}
		done++
		if len(r.votes) == len(group) {
			break
		}
	}
	return done, nil
}

func (f *Farm) runRound(r *roundState, method any, args []any) error {
	f.t.Helper()
	for _, namespace := range r.group {
		call := f.newCall(namespace, method, args)
		call.round = r
		if _, err := f.run(call); err != nil {
			return fmt.Errorf("round %d in %s: %w", r.number, namespace, err)
		}
	}
	f.Advance(0)
	for _, d := range f.waiting {
		if d.round == r {
			f.t.Fatalf("farmtest: round %d cannot end, because %s in %q still waits", r.number, d.Call, d.Namespace)
		}
	}
	return nil
}
