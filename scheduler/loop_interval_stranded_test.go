package scheduler

import (
	"testing"

	"farm/scheduler/record"
)

func TestLastWorkerLeavesInTheFirstRoundOfAStoreInterval(t *testing.T) {
	returnPart := func(s *storeIntervalScene) {
		part := s.state.Head("c1")
		s.do(&record.Return{Worker: "w", Incarnation: s.incarnation, Attempts: []record.AttemptRef{{Task: part.ID, Number: part.Attempt}}})
	}
	runPart := func(s *storeIntervalScene) { s.runIn("c0") }
	drain := func(s *storeIntervalScene) { s.drain("w") }
	for name, events := range map[string][]func(*storeIntervalScene){
		"the draft comes first": {runPart, drain, returnPart},
		"the draft comes last":  {drain, returnPart, runPart},
		"the drain comes last": {runPart, func(s *storeIntervalScene) {
			s.do(&record.SetQueue{Name: record.DefaultQueue, Concurrency: new(uint32(1))})
		}, returnPart, drain},
	} {
		t.Run(name, func(t *testing.T) {
			onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
				s.beginInRound(2)
				for _, event := range events {
					event(s)
				}
				if workingCopies := s.unstoredOn("w"); workingCopies > 0 {
					t.Fatalf("the worker waits with %d drafts for a round that cannot end", workingCopies)
				}
				s.leave("w")
				s.restartWorker()
				s.wantSuccess()
				s.wantLosses(0, "")
			})
		})
	}
}

func TestDrainEndsWhenAnotherHomeWorkerIsLost(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.spreadOverThree()
		s.drain("w")
		s.drain("x")
		s.leave("y")
		if workingCopies := s.unstoredOn("w") + s.unstoredOn("x"); workingCopies > 0 {
			t.Fatalf("the workers wait with %d drafts for a round that cannot end", workingCopies)
		}
		s.restartWorker()
		s.wantRepetition("was lost while another one drained")
	})
}
