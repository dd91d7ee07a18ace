package check

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/command/here"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// checkFields returns an error if the fields contradict each other.
func checkFields(s *describe.Map) error {
	k := s.Kind
	// parts is the set of things that the map gives to its tasks. The kind must allow each of them.
	parts := kinds.HandlerName.If(s.Spec.Handler != "") | kinds.Executables.If(s.Program != nil) | kinds.Argv.If(len(s.Command) > 0 || s.Shell || s.Bash) |
		kinds.Env.If(len(s.Env) > 0) | kinds.Bundles.If(len(s.Shared) > 0 || s.InputFiles != nil) | kinds.KeptFiles.If(s.Spec.KeepFiles) | kinds.Grants.If(len(s.Grants) > 0)
	if err := cmp.Or(k.Check(parts), payload.CheckShell(s.Command, s.Shell, s.Bash), checkHere(s)); err != nil {
		return err
	}
	switch {
	case s.Chunk < 0 || s.Chunk > describe.MaxChunk:
		return fmt.Errorf("it has the Chunk %d: use 0 to %d", s.Chunk, describe.MaxChunk)
	case s.Here && s.Supplied != nil:
		return errors.New("a map with Here uses the files of this machine, so it cannot have Supplied")
	case s.StopAfter < record.NoLimit:
		return fmt.Errorf("it has the StopAfter %d: use a number of inputs, 0 or NoLimit", s.StopAfter)
	case k.Has(kinds.Code): // a cell can have all the fields below
		return nil
	case s.Program != nil:
		return checkProgram(s)
	case s.Spec.Call != "" || s.Chunk > 1:
		return fmt.Errorf("a map of the kind %s has no Call and no Chunk", k.Name)
	case s.Spec.FoldCall == "" && (s.Spec.Source != "" || len(s.Spec.Files) > 0 || s.Spec.Strict):
		return fmt.Errorf("a map of the kind %s has Source, Files and Strict only for a fold", k.Name)
	case s.Spec.Handler != "":
		return names.Name.Check("handler name", s.Spec.Handler)
	}
	return nil
}

func checkProgram(s *describe.Map) error {
	switch {
	case len(s.Command) > 0:
		return errors.New("a map has either a Program or a Command")
	case s.Spec.Call == "":
		return errors.New("a map of a program needs Call, the function to call for each input")
	case s.Spec.FoldCall == "" && s.Spec.Source != "":
		return errors.New("a map of a program has Source only for a fold")
	case s.Chunk > 1 && s.SingleInputs():
		return fmt.Errorf("it has the Chunk %d, but each input with files or Reuse has a task of its own: leave Chunk out", s.Chunk)
	}
	return nil
}

// checkHere returns an error if other fields contradict Here.
func checkHere(s *describe.Map) error {
	switch {
	case !s.Here:
		return nil
	case len(s.Command) == 0:
		return errors.New("only a map with a Command can have Here")
	case s.Spec.KeepFiles || len(s.Files) > 0:
		return errors.New("no files travel with Here, so the map cannot have KeepFiles or Files")
	case s.AsksToSpeculate():
		return here.ErrSpeculation
	}
	return nil
}

// checkOptions returns an error if the map is invalid.
func (m *Plan) checkOptions() error {
	if m.Detached && m.StopAfter > 0 {
		if err := record.CheckStopAfter(m.StopAfter); err != nil {
			return err
		}
	}
	if err := checkFields(m.Map); err != nil {
		return fmt.Errorf("%w: %w", conn.ErrInvalid, err)
	}
	if err := m.checkReuse(); err != nil {
		return err
	}
	if err := m.checkTasks(); err != nil {
		return err
	}
	if n := m.Concurrency; n != 0 && n != record.NoLimit {
		return record.CheckConcurrency(n)
	}
	return nil
}

// checkTasks returns an error if the options of the map's tasks are invalid. All tasks have the
// same options, so a sample stands for them.
func (m *Plan) checkTasks() error {
	sample := describe.Batch{Inputs: []json.RawMessage{json.RawMessage("null")}}
	if len(m.Command) > 0 {
		sample.Command = []string{"true"}
	}
	msg, err := m.Task(sample)
	if err != nil {
		return err
	}
	return checkQueue(msg)
}

// maxKeyBytes is the greatest length of a task's key. It repeats the limit of the scheduler.
const maxKeyBytes = 256

// checkQueue returns the error with which a node would refuse the queue or the key of a task. By
// then its job would exist.
func checkQueue(s *api.Submit) error {
	if len(s.Key) > maxKeyBytes {
		return fmt.Errorf("%w: the key %s has %d bytes; the limit is %d", conn.ErrLimit, names.Quote(s.Key), len(s.Key), maxKeyBytes)
	}
	if err := names.Name.Check("queue name", s.Queue); s.Queue != "" && err != nil {
		return conn.Invalid(err)
	}
	return nil
}

// defaultQueue is tasks.DefaultQueue.
const defaultQueue = "default"

// checkRightToQueue returns ErrDenied if the token does not apply to the queue of the map. The farm
// would only refuse the first task, when the job exists and its fold has fresh variables.
func (m *Plan) checkRightToQueue(ctx context.Context) error {
	q := &api.ListQueues{Name: cmp.Or(m.Options.Queue, defaultQueue)}
	_, err := m.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListQueues{ListQueues: q}}, false)
	if errors.Is(err, conn.ErrNotFound) { // the farm does not know the queue
		return nil
	}
	return err
}

// MaxFiles is the greatest size of the files of a cell, with their names, in bytes.
const MaxFiles = 768 << 10

// CellFiles returns an error if the files of a cell are too large.
func CellFiles(files map[string][]byte) error {
	n := 0
	for name, b := range files {
		n += len(name) + len(b)
	}
	if n > MaxFiles {
		return fmt.Errorf("%w: the files have %d bytes, the limit is %d", conn.ErrLimit, n, MaxFiles)
	}
	return nil
}
