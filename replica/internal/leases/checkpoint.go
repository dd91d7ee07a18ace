package leases

import (
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A checkpoint is data that an attempt saves in the state, so that a later attempt of its task can
// continue from there.

// turnWait is the time after which an attempt asks again if earlier tasks of its namespace have not
// ended.
const turnWait = 20 * time.Millisecond

// Checkpoint handles a worker's request to load or save a checkpoint; now is the log time. It
// returns the reply, or else a command. The caller must propose the command, and get the reply for
// its result from CheckpointReply. Like Commands, it is safe for concurrent use.
func (s *Session) Checkpoint(state *scheduler.State, req *api.CheckpointRequest, now int64) (*api.CheckpointReply, *record.SaveCheckpoint) {
	access := record.CheckpointAccess{Task: req.Task, Attempt: req.Attempt, Worker: s.worker, Incarnation: s.incarnation,
		Epoch: req.Epoch, BaseVersion: req.Base, Input: req.Input, Basis: req.Basis}
	if isLoad := len(req.Data) == 0; isLoad {
		data, result := state.LoadCheckpoint(&access)
		var files *chunk.Manifest
		if data != nil {
			files = state.FilesOfCheckpoint(req.Task, req.Input)
		}
		reply := CheckpointReply(req.Number, result)
		reply.Data, reply.Files = data, transfer.EncodeManifest(files)
		return reply, nil
	}
	files, err := transfer.DecodeManifest(req.Files)
	if err != nil {
		return CheckpointReply(req.Number, record.Result{Code: record.Invalid, Detail: err.Error()}), nil
	}
	cmd := &record.SaveCheckpoint{CheckpointAccess: access, Number: req.Number, Data: req.Data, Files: files}
	if result := state.CheckpointAllowed(cmd, now); result.Code != record.OK {
		return CheckpointReply(req.Number, result), nil
	}
	return nil, cmd
}

// CheckpointReply returns the reply to the request with the given number.
func CheckpointReply(number uint64, result record.Result) *api.CheckpointReply {
	reply := &api.CheckpointReply{Number: number}
	switch result.Code {
	case record.OK, record.Duplicate: // a reply without a wait or an error means success
	case record.Conflict: // the task does not have its turn yet
		reply.Wait = int64(turnWait)
	default:
		reply.Error = &api.Error{Code: apiconv.Code(result.Code), Message: result.Detail}
		reply.Missing = result.Code == record.Missing // the farm lacks chunks of the files
	}
	return reply
}
