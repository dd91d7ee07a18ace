package program

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/chunk/bundle"
	"farm/internal/namespace"
	"farm/internal/namespace/subtask"
	"farm/internal/program/protocol"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

// maxSubmitFrame is the greatest size of the description of a subtask, in bytes. JSON needs up to
// six bytes for one.
const maxSubmitFrame = 6*taskopts.MaxSubmissionBytes + 4<<10

// maxMessageBytes is the greatest size of the arguments of all messages of one call together.
const maxMessageBytes = 256 << 20

// description is the content of a frame that submits a task.
type description struct {
	subtask.Task
	protocol.Unsendable
	protocol.Envelope
}

// subtasks are the tasks that an attempt has submitted.
type subtasks struct {
	list          []*api.Submit
	inputs        []int // for each of them, the index of the input whose call has submitted it
	bytes         int
	argumentBytes int                               // of the messages
	checking      time.Duration                     // that the checks of their source have taken
	posted        [protocol.MaxPostArguments][]byte // the last argument of a post in each position
	messageBindings

	// After a further direct message has begun, the fields above count only for that direct
	// message.
	directMessage string        // its task; empty before
	earlier       []*api.Submit // of the direct messages before it
}

// all returns the subtasks of all direct messages.
func (s *subtasks) all() []*api.Submit {
	if len(s.earlier) == 0 {
		return s.list
	}
	return append(s.earlier, s.list...)
}

// fromOthersThan reports whether an input that has not failed has submitted a task.
func (s *subtasks) fromOthersThan(failed []outcome.InputError) bool {
	return slices.ContainsFunc(s.inputs, func(input int) bool {
		return !slices.ContainsFunc(failed, func(e outcome.InputError) bool { return e.Index == input })
	})
}

// dropFrom removes the tasks of an input whose call was abandoned, because its next call submits
// them again.
func (s *subtasks) dropFrom(input int) {
	first := slices.Index(s.inputs, input)
	if first < 0 {
		return
	}
	for _, request := range s.list[first:] {
		s.bytes -= proto.Size(request)
	}
	s.list, s.inputs = s.list[:first], s.inputs[:first]
}

// submit adds the subtask in the body of a frame, and returns its ID. An invalid one fails the
// task.
func (x *execution) submit(body []byte) (string, error) {
	r, s := wire.NewReader(body), &x.subtasks
	input, encoded := r.Uint(), r.Bytes()
	refuse := func(err error) (string, error) {
		return "", refusalOf(&namespace.SubmitError{Number: len(s.list) + 1, Err: err})
	}
	var d description
	switch {
	case r.Done() != nil || input >= uint64(max(len(x.attempt.Work.Inputs), 1)):
		return "", frame.ErrInvalid
	case len(encoded) > maxSubmitFrame:
		return refuse(subtask.TooLarge(0)) // 0: the size is unknown
	case json.Unmarshal(encoded, &d) != nil:
		return "", frame.ErrInvalid
	case d.Reason != "": // the program could not encode the task as JSON
		return refuse(errors.New(d.Reason))
	}
	return x.accept(&d.Task, d.Envelope, int(input))
}

// send is submit for a message.
func (x *execution) send(body []byte) (string, error) {
	outer, s := wire.NewReader(body), &x.subtasks
	input, r := outer.Uint(), wire.NewReader(outer.Bytes())
	t := subtask.Task{Namespace: r.String(), Call: r.String(), Encoded: [][]byte{}}
	count := r.Count()
	for range min(count, namespace.DefaultMaxInputs) {
		t.Encoded = append(t.Encoded, r.Bytes())
	}
	var options []byte
	if len(r.Rest()) > 0 {
		options = r.Bytes()
	}
	switch {
	case count > namespace.DefaultMaxInputs:
		err := &namespace.LimitError{What: "arguments of a message", Limit: namespace.DefaultMaxInputs, Got: int64(count)}
		return "", refusalOf(&namespace.SubmitError{Number: len(s.list) + 1, Err: err})
	case outer.Done() != nil || r.Done() != nil || input != 0:
		return "", frame.ErrInvalid
	}
	return x.acceptMessage(&t, options)
}

// acceptMessage is accept for a message. The options are as in addOptions.
func (x *execution) acceptMessage(t *subtask.Task, options []byte) (string, error) {
	s, size := &x.subtasks, sizeOf(t.Encoded)
	s.argumentBytes += size
	var err error
	switch {
	case t.Namespace == "" || t.Call == "" || !utf8.ValidString(t.Namespace) || !utf8.ValidString(t.Call):
		err = errors.New("a message needs the names of a namespace, and of a method or function")
	case size > protocol.MaxArguments:
		err = &namespace.LimitError{What: "bytes of a message", Limit: protocol.MaxArguments, Got: int64(size)}
	case s.argumentBytes > maxMessageBytes:
		err = &namespace.LimitError{What: "bytes of the messages of a task", Limit: maxMessageBytes, Got: int64(s.argumentBytes)}
	default:
		t.Inputs = make([]string, len(t.Encoded))
		var envelope protocol.Envelope
		if err = addOptions(t, &envelope, options); err == nil {
			return x.accept(t, envelope, 0)
		}
	}
	return "", refusalOf(&namespace.SubmitError{Number: len(s.list) + 1, Err: err})
}

// addOptions gives a message the options and the envelope in the description of a task, which can
// be empty.
func addOptions(message *subtask.Task, envelope *protocol.Envelope, options []byte) error {
	switch {
	case len(options) == 0:
		return nil
	case len(options) > maxSubmitFrame:
		return subtask.TooLarge(0)
	}
	var t description
	if err := json.Unmarshal(options, &t); err != nil {
		return err
	}
	hasWork := t.Source+t.Engine+t.Handler+t.Input != "" || len(t.Inputs)+len(t.Files) > 0
	if hasWork || t.InJob {
		return errors.New("a message has arguments, but no Source, Engine, Handler, Input, Inputs, Files or InJob")
	}
	message.ID, message.Args, message.Values = t.ID, t.Args, t.Values
	*envelope = t.Envelope
	return nil
}

func sizeOf(arguments [][]byte) (size int) {
	for _, b := range arguments {
		size += len(b)
	}
	return size
}

// accept checks a subtask of an input, adds it, and returns its ID.
func (x *execution) accept(t *subtask.Task, envelope protocol.Envelope, input int) (string, error) {
	s := &x.subtasks
	var request *api.Submit
	var total int
	submitter := subtask.Submitter{ID: cmp.Or(s.directMessage, x.attempt.Task), Job: x.request.Job, Program: true, Limits: namespace.Limits{}.WithDefaults(),
		Base: x.attempt.Assign.SubtaskBase, Submitted: len(s.list), CheckSource: x.checkSource}
	submitter.SizeWith = func(next *namespace.Submission) (_ int, err error) {
		request, err = subtask.Request(next)
		if err != nil {
			return 0, err
		}
		if submitter.CallsProgram(t) {
			x.addProgram(request)
		}
		if t.Encoded != nil { // a message
			request.Needs = kinds.WithLevel(request.Needs, kinds.ArgumentsLevel)
		}
		total = s.bytes + proto.Size(request) - sizeOf(t.Encoded) // the arguments of a message can travel apart
		return total, nil
	}
	accepted, refused := submitter.Check(t)
	if refused != nil {
		return "", refusalOf(refused)
	}
	request.Id = accepted.ID
	s.list, s.inputs, s.bytes = append(s.list, request), append(s.inputs, input), total
	return request.Id, x.recordEnvelope(request, envelope)
}

// addProgram makes a subtask a call of the attempt's program, with the same shared files and
// grants.
func (x *execution) addProgram(m *api.Submit) {
	m.Kind = string(kinds.Program)
	m.Needs = slices.Sorted(slices.Values(slices.Concat(m.Needs, x.attempt.Assign.Grants)))
	m.Work.FileAttributes = x.attempt.Work.FileAttributes
	if m.Work.FileAttributes && x.attached.Shared != nil {
		m.Needs = kinds.WithLevel(m.Needs, kinds.AttributesLevel)
	}
	shared := x.attached.Shared
	if shared.GetSize() > bundle.MaxSmallBytes {
		m.Needs = kinds.WithLevel(m.Needs, kinds.LargeFilesLevel)
		shared = nil // the farm adds those of the parent; their manifest would fill the report
	}
	if m.Namespace != "" { // a method
		m.Needs = kinds.WithLevel(m.Needs, kinds.MethodsLevel)
	}
	if m.Work.IsMessage { // the farm adds the attachments of the parent
		return
	}
	if m.Job == "" { // a subtask outside a job
		m.Attached = &api.Attachments{Program: x.attached.Program, Shared: shared}
		m.Leftovers = x.attempt.Leftovers()
		return
	}
	m.Work.KeepFiles = x.attempt.JobSpec.GetKeepFiles()
	if x.attempt.JobSpec.GetKeepFailedFiles() {
		m.Work.KeepFailedFiles = true
		m.Needs = kinds.WithLevel(m.Needs, kinds.FailedFilesLevel)
	}
	m.Work.Call = cmp.Or(m.Work.Call, x.attempt.JobSpec.GetCall())
}

// checkSource checks the source of a subtask.
func (x *execution) checkSource(s *namespace.Submission) error {
	return x.check(func(ctx context.Context) error { return x.cfg.CheckSource(ctx, s) })
}

// check runs a step of the compiler. The program waits meanwhile, so the time does not count
// towards its timeout. All checks of an attempt share a limit of their own.
func (x *execution) check(step func(context.Context) error) error {
	limit, began := max(x.timeout, x.cfg.Limits.StartTimeout), time.Now()
	ctx, cancel := context.WithTimeout(x.ctx, limit-x.subtasks.checking)
	defer cancel()
	err := step(ctx)
	took := time.Since(began)
	x.subtasks.checking += took
	x.process.link.Extend(took)
	switch {
	case err == nil, runner.Blame(err) != nil:
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return runner.TaskError{Failure: &outcome.Failure{Kind: outcome.Timeout, Message: fmt.Sprintf("the check of the source has not ended after %v", limit)}}
	}
	return &refusal{err: err}
}

// refusalOf returns the end of the exchange for a subtask that was not accepted.
func refusalOf(e *namespace.SubmitError) *refusal {
	if r, ok := errors.AsType[*refusal](e); ok { // the worker could not check it
		return r
	}
	f := &outcome.Failure{Kind: outcome.Invalid, Message: e.Error(), Permanent: true}
	if cause := runner.Blame(e); cause != nil {
		f.Kind, f.Permanent = cause.Kind, cause.Permanent
	} else if _, ok := errors.AsType[*namespace.LimitError](e); ok {
		f.Kind = outcome.Limit
	}
	return &refusal{failure: f}
}
