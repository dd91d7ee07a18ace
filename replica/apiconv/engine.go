package apiconv

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/scheduler/record"
)

// A client sends its setting FARM_ENGINE as Work.DefaultEngine. That engine runs a cell which names
// no engine, if the namespace is private or empty.

// withEngineNeed returns a submission that needs a worker which understands DefaultEngine, if that
// field is set.
func withEngineNeed(req *api.Submit) *api.Submit {
	if req.Work.DefaultEngine == "" {
		return req
	}
	clone := proto.CloneOf(req)
	clone.Needs = kinds.WithLevel(req.Needs, kinds.EngineLevel)
	return clone
}

// withEngineOf returns a submission with the default engine of an existing task, that of the loop
// or schedule which the submission repeats. The scheduler compares the bytes of the two tasks, so
// it would otherwise refuse a script that runs again with another FARM_ENGINE.
func withEngineOf(existing *record.Submit, req *api.Submit) *api.Submit {
	var work api.Work
	if !taskopts.RunsCell(req) || proto.Unmarshal(existing.Body, &work) != nil {
		return req // the scheduler reports that the tasks differ
	}
	if req.Work.DefaultEngine == work.DefaultEngine {
		return req
	}
	repeated := proto.CloneOf(req)
	repeated.Work.DefaultEngine = work.DefaultEngine
	return repeated
}
