package main

// objectMutations break the rules of deployments, timers, replies and answers.
var objectMutations = []mutation{
	{
		name: "old-version", what: "a running call keeps its code after a deployment", promise: "one version", scenario: "objects",
		edits: []edit{{"scheduler/deployment_calls.go", "\tfor _, t := range calls { // first,",
			"\tcalls = slices.DeleteFunc(calls, func(t *TaskRecord) bool { return t.State == Running })\n\tfor _, t := range calls { // first,"}},
	},
	{
		name: "stale-copy", what: "a read uses the worker's earlier copy of its object", promise: "reads are linearizable", scenario: "objects",
		edits: []edit{{"replica/internal/reads/worker.go", "known && had.version == n.Version", "known"}},
	},
	{
		name: "replaced-timer", what: "a replaced or cancelled timer still fires", promise: "a timer fires once", scenario: "objects",
		edits: []edit{{"scheduler/task_ties_report.go", "timer := s.tasks.byID[id]; timer != nil", "timer := s.tasks.byID[id]; false"}},
	},
	{
		name: "left-timer", what: "the removal of an object leaves its named timers", promise: "a timer fires once", scenario: "objects",
		edits: []edit{{"scheduler/namespace_timers.go", "\t\ts.endTies(n.Name, t)\n", ""}},
	},
	{
		name: "left-reply", what: "a reply revives an object that has removed itself", promise: "one reply", scenario: "objects",
		edits: []edit{{"scheduler/task_messages.go", "remover: t.ID}, own)", "remover: t.ID}, slices.DeleteFunc(own, func(x *TaskRecord) bool { return x.tie().request != \"\" }))"}},
	},
	{
		name: "second-answer", what: "a bulk retry repeats the answers to the role call", promise: "answers are final", scenario: "objects",
		edits: []edit{{"scheduler/task_answer.go", "return t.callerIs(callerOnlyCalls) || ", "return "}},
	},
}
