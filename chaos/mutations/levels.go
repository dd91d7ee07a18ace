package main

// levelComparison plays the same histories at adjacent feature levels.
const levelComparison = "TestGeneratedLevelsDifferOnlyOnPurpose"

// levelMutations contains rules of the newest feature level that break what the level before it does right.
var levelMutations = []mutation{
	{
		name: "job-priority", what: "the tasks of a job lose a positive priority", test: levelComparison, pkg: "./scheduler",
		edits: []edit{{"scheduler/task_life.go", "By: by, Attempt: c.attempts}",
			"By: by, Attempt: c.attempts}\n	if s.Level == NewestLevel && t.Job != \"\" {\n		t.Priority = min(t.Priority, 0)\n	}"}},
	},
	{
		name: "loop-retries", what: "a message gets retries that its loop lacks", test: levelComparison, pkg: "./scheduler",
		edits: []edit{{"scheduler/steps_loop.go", "	x.lendRetries(t, level)",
			"	x.lendRetries(t, level)\n	if level == NewestLevel && t.Retries == 0 {\n		t.Retries = 3\n	}"}},
	},
	{
		name: "withheld", what: "unrelated tasks wait behind a withheld message", test: levelComparison, pkg: "./scheduler",
		edits: []edit{{"scheduler/task_latecomer.go", "return isBehindLatecomer ||",
			"return s.Level == NewestLevel && !t.isPart() && len(f.gates[name]) > 0 || isBehindLatecomer ||"}},
	},
	{
		name: "loop-deploy", what: "each running loop prevents a deployment", test: levelComparison, pkg: "./scheduler",
		edits: []edit{{"scheduler/deployment_calls.go", "if !wanted(method) || !w.callsIn(pattern) {",
			"if (!wanted(method) || !w.callsIn(pattern)) && !(s.Level == NewestLevel && w.step != nil && w.step.createsParts()) {"}},
	},
	{
		name: "loop-purge", what: "a forced removal does nothing while a loop exists", test: levelComparison, pkg: "./scheduler",
		edits: []edit{{"scheduler/task_retry.go", "	case s.Level < RetentionByOutcome:",
			"	case s.Level == NewestLevel && len(s.steps.loops) > 0:\n		return Result{Code: OK}\n	case s.Level < RetentionByOutcome:"}},
	},
}
