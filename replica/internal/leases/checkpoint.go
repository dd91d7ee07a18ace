package leases

import (
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// turnWait is the time after which an attempt asks again if earlier tasks of its namespace have not
// ended.
const turnWait = 20 * time.Millisecond

// Checkpoint handles a worker's request to load or save a checkpoint; now is the log time. It
// returns the reply, or else a command. The caller must propose the command, and get the reply for
// its result from CheckpointReply. Like Commands, it is safe for concurrent use.
func (x *Session) Checkpoint(s *scheduler.State, q *api.CheckpointRequest, now int64) (*api.CheckpointReply, *record.SaveCheckpoint) {
	a := record.CheckpointAccess{Task: q.Task, Attempt: q.Attempt, Worker: x.worker, Incarnation: x.incarnation, Epoch: q.Epoch, BaseVersion: q.Base,
		Input: q.Input, Basis: q.Basis}
	// A request without data loads the checkpoint.
	if len(q.Data) == 0 {
		data, r := s.LoadCheckpoint(&a)
		var files *chunk.Manifest
		if data != nil {
			files = s.FilesOfCheckpoint(q.Task, q.Input)
		}
		reply := CheckpointReply(q.Number, r)
		reply.Data, reply.Files = data, transfer.EncodeManifest(files)
		return reply, nil
	}
	files, err := transfer.DecodeManifest(q.Files)
	if err != nil {
		return CheckpointReply(q.Number, record.Result{Code: record.Invalid, Detail: err.Error()}), nil
	}
	c := &record.SaveCheckpoint{CheckpointAccess: a, Number: q.Number, Data: q.Data, Files: files}
	if r := s.CheckpointAllowed(c, now); r.Code != record.OK {
		return CheckpointReply(q.Number, r), nil
	}
	return nil, c
}

func isProgram(t *record.Task) bool {
	return t.Options != nil && t.Options.Work == string(kinds.Program)
}

// CheckpointReply returns the reply to the request with the given number.
func CheckpointReply(number uint64, r record.Result) *api.CheckpointReply {
	reply := &api.CheckpointReply{Number: number}
	switch r.Code {
	case record.OK, record.Duplicate:
	case record.Conflict:
		reply.Wait = int64(turnWait)
	default:
		reply.Error = &api.Error{Code: apiconv.Code(r.Code), Message: r.Detail}
		reply.Missing = r.Code == record.Missing
	}
	return reply
}
