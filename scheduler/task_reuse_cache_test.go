package scheduler

import (
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// passDays lets time pass, and checks the records afterwards.
func (s *reuseScene) passDays(days int64) {
	s.t.Helper()
	for range 2 * days {
		s.state.Advance(s.state.Clock + 12*3600*record.Second)
	}
	s.state = mustLoad(s.state.settled())
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		s.t.Fatal(err)
	}
}

func withWorkOf(id string) func(*record.TaskOptions) {
	return func(o *record.TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte(id)) }
}

func TestResultsOfReuseOutlastTheirTasks(t *testing.T) {
	for name, test := range map[string]struct {
		level  uint64
		change func(*record.TaskOptions)
		from   string
	}{
		"reuse":     {level: since.CachedResults, from: "a"},
		"old level": {level: since.CachedResults - 1},
		"no reuse":  {level: since.CachedResults, change: func(o *record.TaskOptions) { o.Fingerprint.Reuse = false }},
		"keep":      {level: since.CachedResults, change: func(o *record.TaskOptions) { o.Keep = 3600 * record.Second }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReuseScene(t, test.level)
			s.submit(s.alice, "a", "", test.change)
			s.end("a", succeeded)
			s.passDays(20)
			if s.state.Task("a") != nil || s.state.Job("a") != nil {
				t.Fatal("the job still owns its IDs")
			}
			s.submit(s.bob, "of-bob", "", nil)
			s.submit(s.alice, "a", test.from, nil)
		})
	}
}

func TestCachedResultCanBeOutOfDate(t *testing.T) {
	s := newReuseScene(t, since.CachedResults)
	s.submit(s.alice, "a", "", nil)
	s.end("a", succeeded)
	s.passDays(20)
	// The client knows of a change since then. Its run ends the reuse for all others too.
	s.submit(s.alice, "b", "", func(o *record.TaskOptions) { o.Fingerprint.Terms.CachedSince = s.state.Clock })
	s.submit(s.alice, "c", "", nil)
}

func TestLeastRecentlyUsedResultsMakeRoom(t *testing.T) {
	const space = 10 // for two bundles
	s := newReuseScene(t, since.CachedResults)
	s.runWithFiles("a", "aaaa", space)
	s.passDays(1)
	s.runWithFiles("b", "bbbb", space)
	s.passDays(20)
	s.submit(s.alice, "a2", "a", withWorkOf("a"))
	s.passDays(20)
	if task := s.runWithFiles("c", "cccc", space); task.State != record.Succeeded {
		t.Fatalf("new work is %v", task.State)
	}
	s.submit(s.alice, "a3", "a", withWorkOf("a"))
	s.submit(s.alice, "b2", "", withWorkOf("b"))
	// All remaining files are within their retention.
	if task := s.runWithFiles("d", "dddd", space); task.State != record.Failed || s.state.Task("c") == nil {
		t.Errorf("the work without room is %v, and the promised task is %v", task.State, s.state.Task("c"))
	}
}

func TestFilesOfSpentStagesMakeRoom(t *testing.T) {
	const space = 10
	for _, test := range []struct {
		name                string
		spaceOfFirst        uint64 // 0: somebody has asked for its files
		totalEnds, givesWay bool
	}{{"spent", space, true, true}, {"needed", space, false, false}, {"asked for", 0, true, false}} {
		s := newReuseScene(t, since.CachedResults)
		withFiles := func(files string, space uint64) record.Complete {
			s.state.Step(uploadOf(files))
			return record.Complete{Status: record.Success, InputsDone: 1, Files: manifestOf(files), DefaultSpace: space}
		}
		s.stage(s.alice, "a", "", nil, nil)
		s.end("a.0", withFiles("aaaaaa", test.spaceOfFirst))
		s.stage(s.alice, "b", "", fromEach("a"), nil)
		if test.totalEnds {
			s.end("b.0", withFiles("bb", space))
		}
		s.runWithFiles("c", "cccccc", space)
		s.runWithFiles("d", "dddddd", space)
		if (s.state.Task("a.0") == nil) != test.givesWay || s.state.Task("b.0") == nil {
			t.Errorf("%s: the first stage has the task %v, and the total %v", test.name, s.state.Task("a.0"), s.state.Task("b.0"))
		}
		if test.givesWay && s.state.Task("c").State != record.Succeeded {
			t.Errorf("%s: new work is %v", test.name, s.state.Task("c").State)
		}
		s.passDays(20)
	}
}
