package main

// The files with the rules of retention.
const (
	retentionFile = "scheduler/retention.go"
	outcomeFile   = "scheduler/retention_outcome.go"
)

// breakRetention returns a mutation that a test of the scheduler must find.
func breakRetention(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./scheduler", edits: []edit{e}}
}

// retentionMutations has a fault for each rule of retention.
var retentionMutations = []mutation{
	breakRetention("shared-failures", "successes displace failed tasks", "TestMonth",
		edit{outcomeFile, "r.shelveFailure(l, t.Options.queue(), at)", "r.retain(listedLarge, l.id, l.size, at)"}),
	breakRetention("shared-results", "successes displace the results of jobs", "TestMonth",
		edit{outcomeFile, "result := l.isResult()", "result := false"}),
	breakRetention("shared-queues", "the failures of one queue displace those of another", "TestMonth",
		edit{"scheduler/retention_shelf.go", "name := failureShelf + queue;", "name := failureShelf;"}),
	breakRetention("endless-queue", "the failed tasks of a queue have no limit", "TestMonth",
		edit{outcomeFile, "case own.exceeds(r.limits.class):", "case false:"}),
	breakRetention("unfair-failures", "a small queue loses failed tasks when all queues have too many", "TestMonth",
		edit{outcomeFile, "return r.shelves.mostFailures(func(a amount) uint64 { return a.count })", "return own"}),
	breakRetention("failure-bytes", "the size of all failed tasks has no limit", "TestRetentionLimitsBytes",
		edit{outcomeFile, "case all.bytes > r.limits.failures.bytes:", "case false:"}),
	breakRetention("endless-results", "the results of jobs have no limit", "TestMonth",
		edit{outcomeFile, "return r.results().exceeds(r.limits.class)", "return false"}),
	breakRetention("endless-jobs", "finished jobs have no limit", "TestJobsDisplaceOnlyJobs",
		edit{outcomeFile, "h != nil && h.exceeds(r.limits.class) {", "h != nil && false {"}),
	breakRetention("endless-successes", "succeeded tasks have no limit", "TestMonth",
		edit{retentionFile, " || r.finished.total().exceeds(r.limits.class)", ""}),
	breakRetention("short-keep", "a task with Keep stays for at most the default time", "TestMonth",
		edit{outcomeFile, "r.extendKeepOfJob(t)\n		r.shelves.add(shelved{l, l.at + keep,", "r.extendKeepOfJob(t)\n		r.shelves.add(shelved{l, l.at + min(keep, Retention),"}),
	breakRetention("endless-keep", "farm never refuses a Keep", "TestMonth",
		edit{outcomeFile, "has.count < limit.count && ", ""}),
	breakRetention("keep-bytes", "the size of the tasks with Keep has no limit", "TestRetentionLimitsBytes",
		edit{outcomeFile, "has.bytes < limit.bytes {", "true {"}),
	breakRetention("brief-keep", "long retention periods stop the reading of variables", "TestBriefKeepHasMoreRoom",
		edit{outcomeFile, "if o.Keep <= briefKeep {", "if false {"}),
	breakRetention("short-job", "a job expires before its tasks with Keep", "TestMonth",
		edit{outcomeFile, "if keep := r.keepOfJob(j.ID); keep != 0 {", "if keep := r.keepOfJob(j.ID); false {"}),
	breakRetention("old-failures", "successes displace tasks that failed at level 4", "TestMonth",
		edit{outcomeFile, "case l.kind == listedParked:", "case false:"}),
	breakRetention("old-results", "successes displace results of level 4", "TestMonth",
		edit{outcomeFile, "case f.first < f.outcomesFrom:", "case false:"}),
	breakRetention("old-jobs", "a job of level 4 expires before its tasks with Keep", "TestMonth",
		edit{outcomeFile, "if k.until-k.ended <= Retention {", "if true {"}),
	breakRetention("idle-list", "succeeded tasks do not expire on an idle farm", "TestIdleFarmExpires",
		edit{retentionFile, "return at.level >= RetentionByOutcome || r.blobs", "return r.blobs"}),
	breakRetention("idle-shelves", "failed tasks do not expire on an idle farm", "TestIdleFarmExpires",
		edit{outcomeFile, "if e := r.shelves.first(); e != nil {", "if e := r.shelves.first(); false {"}),
	breakRetention("silent-successes", "the status hides that succeeded tasks go early", "TestMonth",
		edit{outcomeFile, "f.recordCut(&f.cutTasks, l.at)", ""}),
	breakRetention("silent-results", "the status hides that results of jobs go early", "TestMonth",
		edit{outcomeFile, "r.finished.recordCut(&r.finished.cutResults, e.at)", ""}),
	breakRetention("silent-list", "the status hides that a large job displaces its own results", "TestResultsDisplaceResults",
		edit{outcomeFile, "f.recordCut(&f.cutResults, l.at)", ""}),
	breakRetention("silent-failures", "the status hides that failed tasks go early", "TestMonth",
		edit{outcomeFile, "h.cut = max(h.cut, h.head[0].at)", ""}),
	breakRetention("needed-task", "a task expires while another one depends on it", "TestNeededTaskOutlastsItsShelf",
		edit{retentionFile, "case at.level >= OrderedFolds && r.needed(l.id, at),", "case false,"}),
	breakRetention("purge-needed", "a result of an open job can be removed", "TestPurge$",
		edit{"scheduler/task_retry.go", "case s.jobs.open[t.Job] != nil || s.retention.needed(t.ID, s.moment()):", "case s.retention.needed(t.ID, s.moment()):"}),
	breakRetention("purge-full", "full disks prevent the removal of succeeded tasks", "TestMonth",
		edit{"scheduler/task_rules.go", "adds:      never[taskCommand],", "adds: func(_ *State, c taskCommand) bool { _, purges := c.(*PurgeTask); return purges },"}),
	breakRetention("shelved-job", "the removal of a job leaves its tasks on the shelves", "TestJobRemovalSearchesTheShelves",
		edit{"scheduler/job_remove.go", "if level >= RetentionByOutcome {", "if false {"}),
}
