package tasks

import (
	"context"
	"encoding/json"
	"fmt"

	"farm/internal/api"
	"farm/internal/value/valuejson"
	"farm/internal/work/kinds"
	"farm/tasks/internal/payload"
)

// TaskInput is the code and the data with which a task was submitted. Task describes the fields.
type TaskInput struct {
	// Kind is cell, call, message, handler, program, command or fold. For tasks that only change a
	// namespace, it is change, remove, restore or fork, and the other fields are empty.
	Kind    string
	Source  string // for a task of a job: the program of the job, if the token can see the job
	Call    string
	Inputs  []json.RawMessage
	First   uint64
	Handler string
	Input   json.RawMessage
	Args    map[string]string
	Files   map[string]uint64 // size of each file in bytes

	Argv, Command   []string
	Env             map[string]string
	KeepFiles       bool
	KeepFailedFiles bool
	// Archs are the architectures of the program. The sizes are those of its executables, of the
	// shared files and of the input's files.
	Archs                                 []string
	ProgramBytes, SharedBytes, InputBytes int64
}

// TaskInput returns the code and the data of a task. Errors include ErrNotFound.
func (c *Client) TaskInput(ctx context.Context, id string) (*TaskInput, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: id}}})
	if err != nil {
		return nil, fmt.Errorf("input of task %s: %w", id, err)
	}
	work := r.GetWork().GetWork()
	attached := r.GetWork().GetAttached()
	program := storedProgram(attached.GetProgram())
	in := &TaskInput{
		Kind: r.GetWork().GetKind(), Source: work.GetSource(), Call: work.GetCall(), First: work.GetFirst(),
		Handler: work.GetHandler(), Input: work.GetInput(), Args: work.GetArgs(), Files: r.GetWork().GetFiles(),
		Argv: work.GetArgv(), Env: payload.Variables(work.GetEnv()),
		KeepFiles: work.KeepsFiles(), KeepFailedFiles: work.GetKeepFailedFiles(),
		Archs: program.Archs(), ProgramBytes: program.Size(),
		SharedBytes: int64(attached.GetShared().GetSize()), InputBytes: int64(attached.GetInput().GetSize()),
	}
	if in.Kind == string(kinds.Command) {
		in.Argv, in.Command = nil, in.Argv
	}
	// The call of a method has IsMessage too, but keeps the kind "program".
	if work.GetIsMessage() && in.Kind != string(kinds.Program) {
		in.Kind = "message"
	}
	for i, input := range work.GetInputs() {
		if len(input) == 0 && i < len(work.Encoded) { // a large message has only the encoded value
			if input, err = valuejson.Marshal(work.Encoded[i], 0, valuejson.MarshalOptions{}); err != nil {
				return nil, fmt.Errorf("input of task %s: %w", id, err)
			}
		}
		in.Inputs = append(in.Inputs, input)
	}
	return in, nil
}
