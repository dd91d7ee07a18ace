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
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: id}}}, false)
	if err != nil {
		return nil, fmt.Errorf("input of task %s: %w", id, err)
	}
	w := r.GetWork().GetWork()
	in := &TaskInput{Kind: r.GetWork().GetKind(), Source: w.GetSource(), Call: w.GetCall(), First: w.GetFirst(),
		Handler: w.GetHandler(), Input: w.GetInput(), Args: w.GetArgs(), Files: r.GetWork().GetFiles()}
	attached := r.GetWork().GetAttached()
	program := storedProgram(attached.GetProgram())
	in.Env, in.KeepFiles, in.Archs = payload.Variables(w.GetEnv()), w.KeepsFiles(), program.Archs()
	in.ProgramBytes, in.SharedBytes, in.InputBytes = program.Size(), int64(attached.GetShared().GetSize()), int64(attached.GetInput().GetSize())
	in.KeepFailedFiles = w.GetKeepFailedFiles()
	in.Argv = w.GetArgv()
	if in.Kind == string(kinds.Command) {
		in.Argv, in.Command = nil, in.Argv
	}
	// The call of a method has IsMessage too, but keeps the kind "program".
	if w.GetIsMessage() && in.Kind != string(kinds.Program) {
		in.Kind = "message"
	}
	for i, j := range w.GetInputs() {
		if len(j) == 0 && i < len(w.Encoded) { // a large message has only the encoded value
			if j, err = valuejson.Marshal(w.Encoded[i], 0, valuejson.MarshalOptions{}); err != nil {
				return nil, fmt.Errorf("input of task %s: %w", id, err)
			}
		}
		in.Inputs = append(in.Inputs, j)
	}
	return in, nil
}
