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
func checkFields(m *describe.Map) error {
	kind := m.Kind
	// parts is the set of things that the map gives to its tasks. The kind must allow each of them.
	parts := kinds.HandlerName.If(m.Spec.Handler != "") |
		kinds.Executables.If(m.Program != nil) |
		kinds.Argv.If(len(m.Command) > 0 || m.Shell || m.Bash) |
		kinds.Env.If(len(m.Env) > 0) |
		kinds.Bundles.If(len(m.Shared) > 0 || m.InputFiles != nil) |
		kinds.KeptFiles.If(m.Spec.KeepFiles) |
		kinds.Grants.If(len(m.Grants) > 0)
	if err := cmp.Or(kind.Check(parts), payload.CheckShell(m.Command, m.Shell, m.Bash), checkHere(m)); err != nil {
		return err
	}
	switch {
	case m.Chunk < 0 || m.Chunk > describe.MaxChunk:
		return fmt.Errorf("it has the Chunk %d: use 0 to %d", m.Chunk, describe.MaxChunk)
	case m.Here && m.Supplied != nil:
		return errors.New("a map with Here uses the files of this machine, so it cannot have Supplied")
	case m.StopAfter < record.NoLimit:
		return fmt.Errorf("it has the StopAfter %d: use a number of inputs, 0 or NoLimit", m.StopAfter)
	case kind.Has(kinds.Code): // a cell can have all the fields below
		return nil
	case m.Program != nil:
		return checkProgram(m)
	case m.Spec.Call != "" || m.Chunk > 1:
		return fmt.Errorf("a map of the kind %s has no Call and no Chunk", kind.Name)
	case m.Spec.FoldCall == "" && (m.Spec.Source != "" || len(m.Spec.Files) > 0 || m.Spec.Strict):
		return fmt.Errorf("a map of the kind %s has Source, Files and Strict only for a fold", kind.Name)
	case m.Spec.Handler != "":
		return names.Name.Check("handler name", m.Spec.Handler)
	}
	return nil
}

func checkProgram(m *describe.Map) error {
	switch {
	case len(m.Command) > 0:
		return errors.New("a map has either a Program or a Command")
	case m.Spec.Call == "":
		return errors.New("a map of a program needs Call, the function to call for each input")
	case m.Spec.FoldCall == "" && m.Spec.Source != "":
		return errors.New("a map of a program has Source only for a fold")
	case m.Chunk > 1 && m.SingleInputs():
		return fmt.Errorf("it has the Chunk %d, but each input with files or Reuse has a task of its own: leave Chunk out", m.Chunk)
	}
	return nil
}

// checkHere returns an error if other fields contradict Here.
func checkHere(m *describe.Map) error {
	switch {
	case !m.Here:
		return nil
	case len(m.Command) == 0:
		return errors.New("only a map with a Command can have Here")
	case m.Spec.KeepFiles || len(m.Files) > 0:
		return errors.New("no files travel with Here, so the map cannot have KeepFiles or Files")
	case m.AsksToSpeculate():
		return here.ErrSpeculation
	}
	return nil
}

// checkOptions returns an error if the map is invalid.
func (p *Plan) checkOptions() error {
	if p.Detached && p.StopAfter > 0 { // no client counts the failures, so the farm's limit applies
		if err := record.CheckStopAfter(p.StopAfter); err != nil {
			return err
		}
	}
	if err := checkFields(p.Map); err != nil {
		return fmt.Errorf("%w: %w", conn.ErrInvalid, err)
	}
	if err := p.checkReuse(); err != nil {
		return err
	}
	if err := p.checkTasks(); err != nil {
		return err
	}
	if n := p.Concurrency; n != 0 && n != record.NoLimit {
		return record.CheckConcurrency(n)
	}
	return nil
}

// checkTasks returns an error if the options of the map's tasks are invalid. All tasks have the
// same options, so a sample stands for them.
func (p *Plan) checkTasks() error {
	sample := describe.Batch{Inputs: []json.RawMessage{json.RawMessage("null")}}
	if len(p.Command) > 0 {
		sample.Command = []string{"true"}
	}
	msg, err := p.Task(sample)
	if err != nil {
		return err
	}
	return checkQueue(msg)
}

// maxKeyBytes is the greatest length of a task's key. It repeats the limit of the scheduler.
const maxKeyBytes = 256

// checkQueue returns the error with which a node would refuse the queue or the key of a task. A
// node sees these only after the job has been created.
func checkQueue(msg *api.Submit) error {
	if len(msg.Key) > maxKeyBytes {
		return fmt.Errorf("%w: the key %s has %d bytes; the limit is %d", conn.ErrLimit, names.Quote(msg.Key), len(msg.Key), maxKeyBytes)
	}
	if err := names.Name.Check("queue name", msg.Queue); msg.Queue != "" && err != nil {
		return conn.Invalid(err)
	}
	return nil
}

// defaultQueue is tasks.DefaultQueue.
const defaultQueue = "default"

// checkRightToQueue returns ErrDenied if the token does not apply to the queue of the map. The farm
// would only refuse the first task, when the job exists and its fold has fresh variables.
func (p *Plan) checkRightToQueue(ctx context.Context) error {
	q := &api.ListQueues{Name: cmp.Or(p.Options.Queue, defaultQueue)}
	_, err := p.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListQueues{ListQueues: q}}, conn.ShortCall)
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
