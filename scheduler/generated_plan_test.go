package scheduler_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	. "farm/scheduler/record"
)

// action is one thing that a user, an operator or a machine does. It can take several commands.
type action struct {
	name   string
	weight int                 // its relative frequency
	do     func(*history) bool // reports whether the action has taken effect
}

// subject is a group of actions. A history that concentrates on it has these actions more often.
type subject struct {
	name     string
	actions  []action
	features []string // such a history always has these features and actions
	frequent []string // it has these features at every other opportunity
	without  []string // and these never
	isPure   bool     // it has no others
}

// plan is a history before it is played.
//
// If each history had all features, few tasks would survive long enough for a rare event. So each
// plan lacks a random part of the actions and features.
type plan struct {
	seed    uint64
	subject *subject
	moves   []move
	off     []string // further features that it lacks

	script func(*history) // plays the moves with another beginning and end, or is nil
}

type move struct {
	*action
	dice dice
}

const (
	fewestMoves = 20
	mostMoves   = 200
	emphasis    = 8 // multiplies the weights in the subject of a plan
)

// commonActions are in every plan.
var commonActions = []action{
	{"report", 150, (*history).reportAny},
	{"report all", 15, (*history).reportAll},
	{"wait", 15, func(h *history) bool { return h.wait(oneOf(h, "time", 2*second, 5*second, 70*second, 200*second)) }},
	{"restart a replica", 15, (*history).restartReplica},
	{"look at everything", 3, (*history).look},
	{"upgrade", 6, (*history).upgrade},
}

func newPlan(seed uint64) *plan { return newPlanAbout(subjects[seed%uint64(len(subjects))], seed) }

func newPlanAbout(s *subject, seed uint64) *plan {
	p := &plan{seed: seed, subject: s}
	var bag []*action
	add := func(a *action, factor int) { bag = append(bag, slices.Repeat([]*action{a}, a.weight*factor)...) }
	for i := range commonActions {
		add(&commonActions[i], 1)
	}
	for _, s := range subjects {
		for i, a := range s.actions {
			switch {
			case !p.has(a.name):
			case s == p.subject || slices.Contains(p.subject.frequent, a.name):
				add(&s.actions[i], emphasis)
			default:
				add(&s.actions[i], 1)
			}
		}
	}
	for i := range fewestMoves + dice(seed).roll("length", mostMoves-fewestMoves) {
		d := dice(seed).with("moves").nth(i)
		p.moves = append(p.moves, move{bag[d.roll("action", len(bag))], d})
	}
	return p
}

// has reports whether a feature or an action can occur.
func (p *plan) has(feature string) bool {
	if slices.Contains(p.off, feature) || slices.Contains(p.subject.without, feature) {
		return false
	}
	d := dice(p.seed).with("features")
	percent := []int{5, 20, 40, 60, 90}[d.roll("richness", 5)]
	if slices.ContainsFunc(p.subject.actions, func(a action) bool { return a.name == feature }) {
		percent = max(percent, 70)
	}
	isOfSubject := slices.Contains(p.subject.features, feature) || slices.Contains(p.subject.frequent, feature)
	return isOfSubject || (!p.subject.isPure && d.roll(feature, 100) < percent)
}

// without returns a copy of the plan that lacks further features.
func (p *plan) without(features ...string) *plan {
	q := *p
	q.off = slices.Concat(p.off, features)
	return &q
}

// play returns the finished history.
func (p *plan) play() *history { return newHistory(p, NewestLevel).play() }

// shrink returns a plan that still fails, with fewer moves and features.
func (p *plan) shrink(features []string, fails func(*plan) bool) *plan {
	for before := 0; len(p.moves) != before; {
		before = len(p.moves)
		for size := (before + 1) / 2; size > 0; size /= 2 {
			for end := len(p.moves); end >= size; end -= size {
				q := *p
				q.moves = slices.Concat(p.moves[:end-size], p.moves[end:])
				if fails(&q) {
					p = &q
				}
			}
		}
		for _, feature := range features {
			if q := p.without(feature); p.has(feature) && fails(q) {
				p = q
			}
		}
	}
	return p
}

// explain describes a fault, with the commands of a short history that has it.
func (p *plan) explain(kind faultKind) string {
	features := slices.Sorted(maps.Keys(p.play().tookEffect))
	h := newHistory(p.shrink(features, func(q *plan) bool { return q.play().fault(kind) != "" }), NewestLevel)
	h.tracing = true
	h.play()
	trace := h.trace[:slices.Index(h.trace, faultMark+string(kind))+1]
	return fmt.Sprintf("seed %d, about %s: %s: %s\n%s", p.seed, p.subject.name, kind, h.fault(kind), strings.Join(trace, "\n"))
}
