package program

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/taskopts"
	"farm/internal/wire"
	"farm/internal/wire/frame"
	"farm/internal/work/kinds"
	"farm/worker/internal/outcome"
)

// maxSubmitFrame is the greatest size of the description of a subtask, in bytes. JSON needs up to six bytes for one.
const maxSubmitFrame = 6*taskopts.MaxSubmissionBytes + 4<<10

// storedVM is the name of the engine vm in messages, as in namespace.EngineVM.
const storedVM = "ssa"

// subtask is a farm.Task with its farm.Needs. It has no field for a kind, an attachment or a grant.
type subtask struct {
	ID, Namespace, Source, Call string
	Inputs                      []string
	Args                        map[string]string
	InJob                       bool
	Files                       map[string][]byte
	Engine, Handler, Input      string
	taskopts.Values
}

// subtasks are the tasks that an attempt has submitted.
type subtasks struct {
	list   []*api.Submit
	inputs []int // for each of them, the index of the input whose call has submitted it
	bytes  int
}

// fromOthersThan reports whether an input that has not failed has submitted a task.
func (s *subtasks) fromOthersThan(failed []outcome.InputError) bool {
	return slices.ContainsFunc(s.inputs, func(input int) bool {
		return !slices.ContainsFunc(failed, func(e outcome.InputError) bool { return e.Index == input })
	})
}

// submit adds the subtask in the body of a frame, and returns its ID. An invalid one fails the task.
func (x *execution) submit(body []byte) (string, error) {
	r, s := wire.NewReader(body), &x.subtasks
	input, description := r.Uint(), r.Bytes()
	number := len(s.list) + 1
	refuse := func(id string, err error) (string, error) {
		message := fmt.Sprintf("submission %d: %v", number, err)
		if id != "" {
			message = fmt.Sprintf("submission %d, task %.200s: %v", number, id, err)
		}
		return "", &refusal{failure: &outcome.Failure{Kind: outcome.Invalid, Message: message, Permanent: true}}
	}
	tooLarge := fmt.Errorf("the tasks that a task submits can have %d bytes together", taskopts.MaxSubmissionBytes)
	var t subtask
	switch {
	case r.Done() != nil || input >= uint64(max(len(x.attempt.Work.Inputs), 1)):
		return "", frame.ErrInvalid
	case number > taskopts.MaxSubmissions:
		return refuse("", fmt.Errorf("a task can submit %d tasks; submit some that submit the others", taskopts.MaxSubmissions))
	case len(description) > maxSubmitFrame:
		return refuse("", tooLarge)
	case json.Unmarshal(description, &t) != nil:
		return "", frame.ErrInvalid
	}
	m, err := x.requestFor(&t)
	if err != nil {
		return refuse(t.ID, err)
	}
	s.bytes += proto.Size(m)
	if s.bytes > taskopts.MaxSubmissionBytes {
		return refuse(t.ID, tooLarge)
	}
	if m.Id == "" {
		m.Id = taskopts.ChildID(x.attempt.Task, number)
	}
	s.list, s.inputs = append(s.list, m), append(s.inputs, int(input))
	return m.Id, nil
}

// requestFor checks a subtask, and returns the message that clients also use.
func (x *execution) requestFor(t *subtask) (*api.Submit, error) {
	ownCall := t.Handler == "" && t.Source == "" && t.Namespace == ""
	if err := t.check(ownCall, x.request.Job != ""); err != nil {
		return nil, fmt.Errorf("invalid task: %w", err)
	}
	m := &api.Submit{Id: t.ID, Namespace: t.Namespace,
		Work: &api.Work{Source: t.Source, Call: t.Call, Args: t.Args, Files: t.Files, Engine: t.Engine, Handler: t.Handler, Input: []byte(t.Input)}}
	if t.Engine == "vm" {
		m.Work.Engine = storedVM
	}
	for _, in := range t.Inputs {
		m.Work.Inputs = append(m.Work.Inputs, []byte(in))
	}
	if err := t.FillRequest(m); err != nil {
		return nil, fmt.Errorf("invalid task: %w", err)
	}
	if !ownCall {
		return m, nil
	}
	m.Kind = string(kinds.Program)
	m.Needs = slices.Sorted(slices.Values(slices.Concat(m.Needs, x.attempt.Assign.Grants)))
	if t.InJob {
		m.Job, m.Work.KeepFiles = x.request.Job, x.attempt.JobSpec.GetKeepFiles()
		if t.Call == "" {
			m.Work.Call = x.attempt.JobSpec.GetCall()
		}
	} else {
		m.Attached = &api.Attachments{Program: x.attached.Program, Shared: x.attached.Shared}
	}
	return m, nil
}

// check checks the fields that are no options. ownCall reports whether the task calls a function of the program, and
// hasJob whether the task that submits it belongs to a job.
func (t *subtask) check(ownCall, hasJob bool) error {
	invalid := slices.IndexFunc(t.Inputs, func(in string) bool { return !json.Valid([]byte(in)) })
	switch {
	case t.InJob && !hasJob:
		return errors.New("InJob is set, but the task that submits it does not belong to a job")
	case t.InJob && !ownCall:
		return errors.New("a task with InJob calls a function of the program, so it has no Source, Namespace or Handler")
	case t.Handler != "" && (t.Source != "" || t.Call != "" || len(t.Inputs) > 0 || len(t.Files) > 0 || t.Namespace != "" || t.Engine != ""):
		return errors.New("a task with a Handler has an Input, but no Source, Call, Inputs, Files, Namespace or Engine")
	case t.Input != "" && t.Handler == "":
		return errors.New("a task with an Input needs a Handler; for a Call, use Inputs")
	case t.Input != "" && !json.Valid([]byte(t.Input)):
		return errors.New("the Input is not valid JSON: encode it with farm.Input")
	case t.Handler == "" && t.Source == "" && t.Call == "" && !t.InJob:
		return errors.New("set Call, Source or Handler")
	case len(t.Inputs) > 0 && t.Call == "" && !t.InJob:
		return errors.New("a task with Inputs needs a Call, the function that receives them")
	case ownCall && (len(t.Files) > 0 || t.Engine != ""):
		return errors.New("a call of the program has no Files and no Engine: it gets the shared files of this task, and other data as Inputs")
	case t.Engine != "" && t.Engine != "vm" && t.Engine != "yaegi":
		return fmt.Errorf("unknown Engine %.100q: use vm or yaegi", t.Engine)
	case invalid >= 0:
		return fmt.Errorf("input %d is not valid JSON: encode it with farm.Input", invalid+1)
	}
	return nil
}
