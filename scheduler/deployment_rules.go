package scheduler

import "farm/internal/work/kinds"

// This file has the rows of the commands about deployments. rules.go explains the columns.

var deployRules = rules[*Deploy]{
	right:     mayRun[*Deploy],
	covers:    func(_ *State, t *Token, c *Deploy) Result { return t.coversDeploy(c) },
	starts:    changesProgram[*Deploy],
	lends:     no,
	adds:      never[*Deploy], // its uploads add the data
	backlog:   never[*Deploy],
	holds:     admitsItsValues[*Deploy],
	audit:     nothing[*Deploy], // switchPattern adds an event for each pattern
	review:    nothing[*Deploy],
	continues: never[*Deploy],
	paused:    pauseRefuses[*Deploy],
}

func (c *Deploy) row() row { return deployRules.of(c) }

var removeDeploymentRules = rules[*RemoveDeployment]{
	right:     mayRun[*RemoveDeployment],
	covers:    (*State).coversRemoveDeployment,
	starts:    changesProgram[*RemoveDeployment],
	lends:     no,
	adds:      never[*RemoveDeployment],
	backlog:   never[*RemoveDeployment],
	holds:     holdsNothing[*RemoveDeployment],
	audit:     (*State).auditRemoveDeployment,
	review:    nothing[*RemoveDeployment],
	continues: (*State).deploymentStillCancels,
	paused:    pauseRemoves[*RemoveDeployment],
}

func (c *RemoveDeployment) row() row { return removeDeploymentRules.of(c) }

// changesProgram demands the allowance for programs from a token that changes a deployment.
func changesProgram[C Command](*State, C) startedWork {
	return startedWork{options: &TaskOptions{Work: string(kinds.Program)}}
}

func (*State) coversRemoveDeployment(t *Token, c *RemoveDeployment) Result {
	return t.CoversNamespace(c.Pattern)
}

func (s *State) auditRemoveDeployment(c *RemoveDeployment) {
	s.access.audit(s.moment(), userEvents, "deployment.remove", c.Pattern, "")
}

func (s *State) deploymentStillCancels(c *RemoveDeployment) bool {
	return s.pending.cancelled.has(c.Pattern)
}
