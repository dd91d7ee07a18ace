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

// A call submits subtasks and sends messages with frames. This file decodes and checks these
// frames, and collects the subtasks for the report. The worker replies at once with the ID of a
// subtask, but the farm creates the task only when it commits that report.

// maxSubmitFrame is the greatest size of the description of a subtask, in bytes. JSON needs up to
// six bytes to escape one byte.
const maxSubmitFrame = 6*taskopts.MaxSubmissionBytes + 4<<10

// maxMessageBytes is the greatest size of the arguments of all messages of one call together.
const maxMessageBytes = 256 << 20

// subtaskDescription is the content of a frame that submits a task.
type subtaskDescription struct {
	subtask.Task
	protocol.Unsendable
	protocol.Envelope
}

// subtasks are the tasks that an attempt has submitted.
type subtasks struct {
	list          []*api.Submit
	inputs        []int                             // for each of them, the index of the input whose call has submitted it
	bytes         int                               // their encoded size, without the arguments of messages
	argumentBytes int                               // of the messages
	compileTime   time.Duration                     // that the calls of runCompileStep have taken
	posted        [protocol.MaxPostArguments][]byte // the last argument of a post in each position
	messageBindings

	// On the fast path, one attempt can run several direct messages in a row. The limits of
	// subtasks apply to each message, so beginDirectMessage resets the fields above, except for
	// messageBindings.
	directMessage string        // task ID of the running message; empty for the first call
	earlier       []*api.Submit // subtasks of the attempt's earlier calls
}

// all returns the subtasks of all direct messages.
func (s *subtasks) all() []*api.Submit {
	if len(s.earlier) == 0 {
		return s.list
	}
	return append(s.earlier, s.list...)
}

// anyFromSuccessfulInput reports whether an input that has not failed has submitted a task.
func (s *subtasks) anyFromSuccessfulInput(failed []outcome.InputError) bool {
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
		return "", abortErrorOf(&namespace.SubmitError{Number: len(s.list) + 1, Err: err})
	}
	var description subtaskDescription
	switch {
	case r.Done() != nil || input >= uint64(max(len(x.attempt.Work.Inputs), 1)):
		return "", frame.ErrInvalid
	case len(encoded) > maxSubmitFrame:
		return refuse(subtask.TooLarge(0)) // 0: the size is unknown
	case json.Unmarshal(encoded, &description) != nil:
		return "", frame.ErrInvalid
	case description.Reason != "": // the program could not encode the task as JSON
		return refuse(errors.New(description.Reason))
	}
	return x.acceptSubtask(&description.Task, description.Envelope, int(input))
}

// send is like submit for a message. The body has the index of the input, which must be 0, and a
// nested record with the namespace, the call, the encoded arguments and any options.
func (x *execution) send(body []byte) (string, error) {
	outer, s := wire.NewReader(body), &x.subtasks
	input, r := outer.Uint(), wire.NewReader(outer.Bytes())
	task := subtask.Task{Namespace: r.String(), Call: r.String(), Encoded: [][]byte{}}
	count := r.Count()
	for range min(count, namespace.DefaultMaxInputs) {
		task.Encoded = append(task.Encoded, r.Bytes())
	}
	var options []byte
	if len(r.Rest()) > 0 {
		options = r.Bytes()
	}
	switch {
	case count > namespace.DefaultMaxInputs:
		err := &namespace.LimitError{What: "arguments of a message", Limit: namespace.DefaultMaxInputs, Got: int64(count)}
		return "", abortErrorOf(&namespace.SubmitError{Number: len(s.list) + 1, Err: err})
	case outer.Done() != nil || r.Done() != nil || input != 0:
		return "", frame.ErrInvalid
	}
	return x.acceptMessage(&task, options)
}

// acceptMessage is acceptSubtask for a message. The options are as in addOptions.
func (x *execution) acceptMessage(task *subtask.Task, options []byte) (string, error) {
	s, size := &x.subtasks, sizeOf(task.Encoded)
	s.argumentBytes += size
	refuse := func(err error) (string, error) {
		return "", abortErrorOf(&namespace.SubmitError{Number: len(s.list) + 1, Err: err})
	}
	switch {
	case task.Namespace == "" || task.Call == "" || !utf8.ValidString(task.Namespace) || !utf8.ValidString(task.Call):
		return refuse(errors.New("a message needs the names of a namespace, and of a method or function"))
	case size > protocol.MaxArguments:
		return refuse(&namespace.LimitError{What: "bytes of a message", Limit: protocol.MaxArguments, Got: int64(size)})
	case s.argumentBytes > maxMessageBytes:
		return refuse(&namespace.LimitError{What: "bytes of the messages of a task", Limit: maxMessageBytes, Got: int64(s.argumentBytes)})
	}
	task.Inputs = make([]string, len(task.Encoded)) // an empty input for each argument
	var envelope protocol.Envelope
	if err := addOptions(task, &envelope, options); err != nil {
		return refuse(err)
	}
	return x.acceptSubtask(task, envelope, 0)
}

// addOptions decodes the options of a message, which are empty or the JSON of a subtaskDescription,
// into the message and its envelope.
func addOptions(message *subtask.Task, envelope *protocol.Envelope, options []byte) error {
	switch {
	case len(options) == 0:
		return nil
	case len(options) > maxSubmitFrame:
		return subtask.TooLarge(0)
	}
	var description subtaskDescription
	if err := json.Unmarshal(options, &description); err != nil {
		return err
	}
	hasWork := description.Source+description.Engine+description.Handler+description.Input != "" || len(description.Inputs)+len(description.Files) > 0
	if hasWork || description.InJob {
		return errors.New("a message has arguments, but no Source, Engine, Handler, Input, Inputs, Files or InJob")
	}
	message.ID, message.Args, message.Values = description.ID, description.Args, description.Values
	*envelope = description.Envelope
	return nil
}

func sizeOf(arguments [][]byte) (size int) {
	for _, b := range arguments {
		size += len(b)
	}
	return size
}

// acceptSubtask checks a subtask of an input, adds it, and returns its ID.
func (x *execution) acceptSubtask(task *subtask.Task, envelope protocol.Envelope, input int) (string, error) {
	s := &x.subtasks
	var request *api.Submit
	var total int
	submitter := subtask.Submitter{ID: cmp.Or(s.directMessage, x.attempt.Task), Job: x.request.Job, Program: true, Limits: namespace.Limits{}.WithDefaults(),
		Base: x.attempt.Assign.SubtaskBase, Submitted: len(s.list), CheckSource: x.checkSource}
	// Check calls SizeWith for the size of all subtasks with this one. That size needs the finished
	// request, so SizeWith also builds the request.
	submitter.SizeWith = func(next *namespace.Submission) (_ int, err error) {
		request, err = subtask.Request(next)
		if err != nil {
			return 0, err
		}
		if submitter.CallsProgram(task) {
			x.addProgram(request)
		}
		if task.Encoded != nil { // a message
			request.Needs = kinds.WithLevel(request.Needs, kinds.ArgumentsLevel)
		}
		total = s.bytes + proto.Size(request) - sizeOf(task.Encoded) // the arguments of a message can travel apart
		return total, nil
	}
	accepted, refused := submitter.Check(task)
	if refused != nil {
		return "", abortErrorOf(refused)
	}
	request.Id = accepted.ID
	s.list = append(s.list, request)
	s.inputs = append(s.inputs, input)
	s.bytes = total
	return request.Id, x.recordEnvelope(request, envelope)
}

// addProgram makes a subtask a call of the attempt's program, with the same shared files and
// grants. Each feature that the subtask uses adds a level to its needs (see kinds.WithLevel).
func (x *execution) addProgram(request *api.Submit) {
	request.Kind = string(kinds.Program)
	request.Needs = slices.Sorted(slices.Values(slices.Concat(request.Needs, x.attempt.Assign.Grants)))
	request.Work.FileAttributes = x.attempt.Work.FileAttributes
	if request.Work.FileAttributes && x.attached.Shared != nil {
		request.Needs = kinds.WithLevel(request.Needs, kinds.AttributesLevel)
	}
	shared := x.attached.Shared
	if shared.GetSize() > bundle.MaxSmallBytes {
		request.Needs = kinds.WithLevel(request.Needs, kinds.LargeFilesLevel)
		shared = nil // the farm adds those of the parent; their manifest would fill the report
	}
	if request.Namespace != "" { // a method
		request.Needs = kinds.WithLevel(request.Needs, kinds.MethodsLevel)
	}
	if request.Work.IsMessage { // the farm adds the attachments of the parent
		return
	}
	if request.Job == "" { // a subtask outside a job
		request.Attached = &api.Attachments{Program: x.attached.Program, Shared: shared}
		request.Leftovers = x.attempt.Leftovers()
		return
	}
	request.Work.KeepFiles = x.attempt.JobSpec.GetKeepFiles()
	if x.attempt.JobSpec.GetKeepFailedFiles() {
		request.Work.KeepFailedFiles = true
		request.Needs = kinds.WithLevel(request.Needs, kinds.FailedFilesLevel)
	}
	request.Work.Call = cmp.Or(request.Work.Call, x.attempt.JobSpec.GetCall())
}

// checkSource checks the source of a subtask.
func (x *execution) checkSource(s *namespace.Submission) error {
	return x.runCompileStep(func(ctx context.Context) error { return x.cfg.CheckSource(ctx, s) })
}

// runCompileStep runs a step of the compiler, such as the check of a subtask's source. The program
// waits meanwhile, so the time does not count towards its timeout. All such steps of an attempt
// share a limit of their own.
func (x *execution) runCompileStep(step func(context.Context) error) error {
	limit, began := max(x.timeout, x.cfg.Limits.StartTimeout), time.Now()
	ctx, cancel := context.WithTimeout(x.ctx, limit-x.subtasks.compileTime)
	defer cancel()
	err := step(ctx)
	took := time.Since(began)
	x.subtasks.compileTime += took
	x.process.link.Extend(took)
	switch {
	case err == nil, runner.Blame(err) != nil:
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return runner.TaskError{Failure: &outcome.Failure{Kind: outcome.Timeout, Message: fmt.Sprintf("the check of the source has not ended after %v", limit)}}
	}
	return &abortError{err: err}
}

// abortErrorOf returns the error that ends the exchange after a subtask that was not accepted.
func abortErrorOf(submitErr *namespace.SubmitError) *abortError {
	if r, ok := errors.AsType[*abortError](submitErr); ok { // the worker could not check it
		return r
	}
	failure := &outcome.Failure{Kind: outcome.Invalid, Message: submitErr.Error(), Permanent: true}
	if cause := runner.Blame(submitErr); cause != nil {
		failure.Kind, failure.Permanent = cause.Kind, cause.Permanent
	} else if _, ok := errors.AsType[*namespace.LimitError](submitErr); ok {
		failure.Kind = outcome.Limit
	}
	return &abortError{failure: failure}
}
