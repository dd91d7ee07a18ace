package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Package apiconv tests whole pipelines, because it has the leader's part of retries and divisions.

// stage submits a job with one command, and checks from which task it has its result. change can be
// nil.
func (s *reuseScene) stage(token, job, from string, earlier []record.EarlierJob, change func(*record.TaskOptions)) {
	s.t.Helper()
	c := reusing(job+".0", change)
	c.Job, c.Options.Span = job, record.Span{Count: 1}
	c.Options.Fingerprint.Sum[1] = job[0]
	s.want(record.OK, token, &record.OpenJob{ID: job, Work: string(kinds.Command), Earlier: earlier})
	s.want(record.OK, token, c)
	s.want(record.OK, token, &record.SealJob{ID: job, Inputs: 1})
	if t := s.state.Task(c.ID); t.ReusedFrom() != from {
		s.t.Errorf("task %s is %v with the result of %q, want that of %q", t.ID, t.State, t.ReusedFrom(), from)
	}
	if err := CheckInvariants(s.state); err != nil {
		s.t.Error(err)
	}
}

func fromEach(job string) []record.EarlierJob {
	return []record.EarlierJob{{ID: job, Use: record.FromEach}}
}

func TestStagesNeedTheLevel(t *testing.T) {
	s := newReuseScene(t, since.StagedJobs-1)
	s.stage(s.alice, "a", "", nil, nil)
	s.want(record.Invalid, s.alice, &record.OpenJob{ID: "b", Earlier: fromEach("a")})
}

func TestStageNeedsTheRightToReadItsEarlierJobs(t *testing.T) {
	s := newReuseScene(t, since.StagedJobs)
	carol := s.runner("carol", 0, "carol-*")
	s.stage(s.alice, "a", "", nil, nil)
	s.want(record.OK, carol, &record.OpenJob{ID: "own"})
	s.want(record.OK, carol, &record.SealJob{ID: "own"})
	for _, use := range []record.Use{record.FromEach, record.FromAll, record.AfterAll} {
		s.want(record.Denied, carol, &record.OpenJob{ID: "b", Earlier: []record.EarlierJob{{ID: "own", Use: record.FromEach}, {ID: "a", Use: use}}})
	}
	s.want(record.OK, carol, &record.OpenJob{ID: "b", Earlier: fromEach("own")})
}

func TestReuseOfAStageFollowsTheFiles(t *testing.T) {
	s := newReuseScene(t, since.StagedJobs)
	runAgain := func(o *record.TaskOptions) { o.Fingerprint.Reuse = false }
	for i, run := range []struct{ file, from string }{{"x", ""}, {"y", ""}, {"x", "b0.0"}} {
		a, b := "a"+string(rune('0'+i)), "b"+string(rune('0'+i))
		s.stage(s.alice, a, "", nil, runAgain)
		s.state.Step(uploadOf(run.file))
		s.end(a+".0", record.Complete{Status: record.Success, InputsDone: 1, Files: manifestOf(run.file)})
		s.stage(s.alice, b, run.from, fromEach(a), nil)
		if run.from == "" {
			s.end(b+".0", succeeded)
		}
	}
}

// A job that is removed and runs again under its ID is another run, although its task has the same
// ID and outcome.
func TestReuseAfterAJobFollowsItsRuns(t *testing.T) {
	s := newReuseScene(t, since.StagedJobs)
	after := func(job string) []record.EarlierJob { return []record.EarlierJob{{ID: job, Use: record.AfterAll}} }
	s.stage(s.alice, "a", "", nil, nil)
	s.end("a.0", succeeded)
	s.stage(s.alice, "b", "", after("a"), nil)
	s.end("b.0", succeeded)
	s.state.Advance(2 * record.Second)
	s.stage(s.alice, "a2", "a.0", nil, nil)
	s.stage(s.alice, "b2", "b.0", after("a2"), nil)

	s.state.Advance(3 * record.Second)
	s.want(record.OK, s.alice, &record.RemoveJob{ID: "a"})
	s.stage(s.alice, "a", "", nil, func(o *record.TaskOptions) { o.Fingerprint.Reuse = false })
	s.end("a.0", succeeded)
	s.stage(s.alice, "b3", "", after("a"), nil)
}

func TestRetryOfOneTaskStrandsTheNextStage(t *testing.T) {
	s := newReuseScene(t, since.StagedJobs)
	s.stage(s.alice, "a", "", nil, nil)
	s.stage(s.alice, "b", "", fromEach("a"), nil)
	s.end("a.0", record.Complete{Status: record.Permanent})
	if stages := s.state.Pipelines.Stranded(); len(stages) != 0 || !s.state.Task("b.0").WasSkipped() {
		t.Fatalf("%d stages are stranded while the failure lasts, and b.0 is %v", len(stages), s.state.Task("b.0").State)
	}
	s.want(record.OK, s.alice, &record.Retry{ID: "a.0"})
	s.end("a.0", succeeded)
	if stages := s.state.Pipelines.Stranded(); len(stages) != 1 || stages[0].ID != "b" {
		t.Errorf("the stranded stages are %v, want b", stages)
	}
}
