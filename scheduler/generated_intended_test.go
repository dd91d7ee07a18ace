package scheduler_test

import "strings"

// levelPair is a level and the one before it.
type levelPair struct {
	newer       uint64
	newFeatures []string // the actions and features that the older level lacks
	rows        []intendedDifference

	// avoided has the features and situations that occur only in the histories of the rows. Among all
	// other features, they would end too many histories, or have consequences that no row can compute.
	avoided []string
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
