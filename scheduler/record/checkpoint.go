package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// CheckpointAccess names a checkpoint, and the attempt that saves or loads it. A checkpoint is
// progress that an attempt saves for the later attempts of its task. The fields up to BaseVersion
// must match the current attempt, as in a Complete.
type CheckpointAccess struct {
	Task        string
	Attempt     uint32
	Worker      string
	Incarnation uint64
	Epoch       uint64 // of the task's namespace; it changes with each placement on a worker
	BaseVersion uint64 // version of that namespace from which the attempt started
	Input       uint32 // index of the input in the task
	Basis       []byte // empty, or a hash of what the attempt has received besides its body and its own namespace
}

// SaveCheckpoint replaces a checkpoint. It needs the level Checkpoints. The code is Stale if the
// attempt is not the current one, and Conflict while earlier tasks of its namespace have not ended.
type SaveCheckpoint struct {
	CheckpointAccess
	// Number orders the commands of an attempt. If the attempt has saved the checkpoint with this
	// number or a higher one, the code is Duplicate.
	Number uint64
	Data   []byte
	// Files is the bundle that a program saves with Data, or nil. It needs the level
	// CheckpointFiles. The code is Missing if the state lacks one of its chunks.
	Files *chunk.Manifest
}

// AppendTo implements Command.
func (c *SaveCheckpoint) AppendTo(b []byte) []byte {
	cmdType := byte(cmdSaveCheckpoint)
	if c.Files != nil {
		cmdType = cmdSaveWithFiles
	}
	b = append(b, cmdType)
	b = wire.AppendString(b, c.Task)
	b = wire.AppendUint(b, uint64(c.Attempt))
	b = wire.AppendUint(wire.AppendString(b, c.Worker), c.Incarnation)
	b = wire.AppendUint(wire.AppendUint(b, c.Epoch), c.BaseVersion)
	b = wire.AppendBytes(wire.AppendUint(b, uint64(c.Input)), c.Basis)
	b = wire.AppendBytes(wire.AppendUint(b, c.Number), c.Data)
	if c.Files != nil {
		b = c.Files.AppendTo(b)
	}
	return b
}

func readSaveCheckpoint(r *wire.Reader, cmdType byte) *SaveCheckpoint {
	access := CheckpointAccess{
		Task: r.String(), Attempt: uint32(r.Uint()), Worker: r.String(), Incarnation: r.Uint(),
		Epoch: r.Uint(), BaseVersion: r.Uint(), Input: uint32(r.Uint()), Basis: r.Bytes(),
	}
	c := &SaveCheckpoint{CheckpointAccess: access, Number: r.Uint(), Data: r.Bytes()}
	if cmdType == cmdSaveWithFiles {
		c.Files = new(chunk.ReadManifest(r))
	}
	return c
}
