package scheduler_test

import (
	"slices"
	"strings"
)

// levelPair is a level and the one before it.
type levelPair struct {
	newer       uint64
	newFeatures []string // the actions and features that the older level lacks
	rows        []intendedDifference

	// avoided has the features and situations that occur only in the histories of the rows. Among all
	// other features, they would end too many histories, or have consequences that no row can compute.
	avoided []string
	// avoidedInTurn has the ways to avoid a situation that needs several features. Each mixed history
	// lacks the features of one way. The first way must suit every subject.
	avoidedInTurn [][]string
}

// mixedPlan returns the plan of a history with all features that the pair does not avoid.
func (pair *levelPair) mixedPlan(seed uint64) *plan {
	p := newPlan(seed).without(pair.avoided...)
	if len(pair.avoidedInTurn) == 0 {
		return p
	}
	way := pair.avoidedInTurn[seed%uint64(len(pair.avoidedInTurn))]
	isOfSubject := func(feature string) bool { return slices.Contains(p.subject.features, feature) }
	if slices.ContainsFunc(way, isOfSubject) {
		way = pair.avoidedInTurn[0]
	}
	return p.without(way...)
}

// intendedDifference is a change that a level makes on purpose.
type intendedDifference struct {
	reason      string
	ordinaryUse string // a test with the use that was right before, and that the change must not break
	needs       string // all actions, features and situations of the row's own histories
	seed        uint64 // at which the search for one with the difference begins, to save time

	// expect puts into want the values that the newer level must show after an event, including
	// those of all consequences. It cannot see that level, so it has to compute them.
	expect func(e *evidence, want view)
}

func (row *intendedDifference) subject() *subject {
	return &subject{name: row.needs, frequent: strings.Split(row.needs, ", "), isPure: true}
}

var levelPairs = []*levelPair{&level10, &level11}
