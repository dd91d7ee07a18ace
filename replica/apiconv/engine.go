package apiconv

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/scheduler/record"
)

// withEngineNeed makes a submission with a default engine require a worker that knows this setting
// (kinds.EngineLevel).
func withEngineNeed(s *api.Submit) *api.Submit {
	if s.Work.DefaultEngine == "" {
		return s
	}
	needy := proto.CloneOf(s)
	needy.Needs = kinds.WithLevel(s.Needs, kinds.EngineLevel)
	return needy
}

// withEngineOf returns a repeated submission with the default engine of the existing task of its
// loop or schedule. The scheduler compares the bytes of the two tasks, so it would otherwise refuse
// a script that runs again with another FARM_ENGINE.
func withEngineOf(existing *record.Submit, s *api.Submit) *api.Submit {
	var work api.Work
	if !taskopts.RunsCell(s) || proto.Unmarshal(existing.Body, &work) != nil {
		return s // the scheduler reports that the tasks differ
	}
	if s.Work.DefaultEngine == work.DefaultEngine {
		return s
	}
	repeated := proto.CloneOf(s)
	repeated.Work.DefaultEngine = work.DefaultEngine
	return repeated
}
