package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"farm/internal/api"
	"farm/internal/program/protocol"
	"farm/internal/value"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/payload"
)

// maxPlainArguments is the greatest size of the arguments that travel in the request itself, in
// bytes.
const maxPlainArguments = 128 << 10

// arguments are the encoded arguments of a method. Small ones travel in the request. Large ones
// travel as an attachment, which the client uploads in chunks. A subtask cannot have attachments,
// so large arguments also keep their plain form as long as a subtask could carry it.
type arguments struct {
	plain [][]byte        // one value for each parameter; nil beyond the size limit of a subtask
	large *payload.Parcel // the attachment; nil for small arguments
}

// Method returns a task that calls a deployed method, such as "Account.Deposit". Set Task.Namespace
// and further options, or pass the task to View.Run or CallEach. The arguments and the result
// travel as for [Program.Method]. [Method1] lets the compiler check the name and the types.
//
//	t := tasks.Method("Account.Deposit", 100)
//	t.Namespace = "acct-7"
//	info, err := c.Run(ctx, t)
//
// The farm refuses the task with ErrNotFound unless the namespace has a deployment with this
// method. If the method returns an error, the task fails with a *TaskError of the kind "error",
// whose Message is the text of that error.
func Method(name string, args ...any) Task {
	t := Task{Call: name}
	t.arguments, t.invalid = encodeArguments(args)
	return t
}

// callsDeployment reports whether the task names a method, and leaves the code to the deployment of
// its namespace.
func (t *Task) callsDeployment() bool {
	hasOtherCode := t.Source != "" || t.Handler != "" || len(t.Command) > 0
	// A task from Method counts even without a Namespace or in a job, so that the user gets an
	// error about that mistake.
	meantForNamespace := t.Namespace != "" || t.arguments != nil
	return t.Program == nil && kinds.CallsMethod(kinds.Target{Call: t.Call, HasOtherCode: hasOtherCode, InNamespace: meantForNamespace})
}

// Method returns a task that calls a method of the program, such as "Shard.Assign". Each field of
// the receiver is a variable of the task's namespace, and a call that fails changes nothing. Set
// Task.Namespace and further options, or pass the task to View.Run or CallEach:
//
//	sums, err := tasks.CallEach[model.Sums](ctx, view, program.Method("Shard.Assign", centres))
//
// Method copies the arguments, which can have 64 MiB together. They and the result travel exactly,
// with unexported fields and without JSON. The submission reports an argument that cannot travel.
func (p *Program) Method(name string, args ...any) Task {
	t := Method(name, args...)
	t.Program = p
	return t
}

func encodeArguments(args []any) (*arguments, error) {
	var list [][]byte
	size := 0
	for i, arg := range args {
		encoded, err := gotypes.Exact.Encode(reflect.ValueOf(arg))
		if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
			return nil, fmt.Errorf("%w: argument %d: value%s is %s", ErrInvalid, i+1, e.Path, e.Reason)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: argument %d: %w", ErrLimit, i+1, err)
		}
		warnOnce(value.UnsentWarning("an argument", reflect.ValueOf(arg)))
		list = append(list, encoded)
		size += len(encoded)
	}
	switch {
	case size > protocol.MaxArguments:
		return nil, fmt.Errorf("%w: the arguments have %d bytes, the limit is %d", ErrLimit, size, protocol.MaxArguments)
	case size > maxPlainArguments:
		large, err := payload.Arguments(list)
		if size > taskopts.MaxSubmissionBytes {
			list = nil
		}
		return &arguments{plain: list, large: large}, err
	}
	return &arguments{plain: list}, nil
}

// addMethod adds the arguments of a method to a submission, and checks the call. The method belongs
// to the task's Program, or to the deployment of its namespace. For other tasks, addMethod does
// nothing.
//
// Work.IsMessage means that the method is called once with the encoded arguments, as for a message.
func (t *Task) addMethod(msg *api.Submit) error {
	if t.arguments == nil && t.Namespace == "" { // a function or a command
		return nil
	}
	// Without arguments, the user has set Call directly, and any arguments are JSON in Inputs.
	if t.arguments != nil {
		if t.Namespace == "" {
			return fmt.Errorf("the method %s needs a Namespace for its fields", t.Call)
		}
		if len(t.Inputs) > 0 {
			return errors.New("a task from Method has its arguments, so it cannot have Inputs")
		}
		msg.Work.IsMessage = true
		if t.arguments.large == nil {
			msg.Work.Encoded = t.arguments.plain
			// Inputs has the JSON of each encoded argument, which stays empty here.
			msg.Work.Inputs = make([][]byte, len(msg.Work.Encoded))
		}
	}
	if t.Program == nil && t.content().Arguments == nil {
		// A deployed call with small arguments has nothing to upload. Without a kind of work, the
		// client skips the handling of attachments. The leader fills the kind in.
		msg.Kind = ""
	}
	msg.Needs = kinds.WithLevel(msg.Needs, kinds.MethodsLevel) // the worker must support methods
	return kinds.CheckMethod(t.Call, t.Job, len(t.Inputs))
}

// inlineArguments lets large arguments travel in the request itself, because a subtask has no
// attachments.
func (t *Task) inlineArguments() error {
	args := t.arguments
	if args == nil || args.large == nil {
		return nil
	}
	if len(args.plain) == 0 {
		return fmt.Errorf("%w: the arguments have %d bytes, the limit for a subtask is %d", ErrLimit, args.large.Size, taskopts.MaxSubmissionBytes)
	}
	t.arguments = &arguments{plain: args.plain}
	return nil
}

// readArguments is the reverse of addMethod.
func (t *Task) readArguments(s *api.Submit) {
	if s.GetWork().GetIsMessage() {
		t.arguments = &arguments{plain: s.Work.Encoded, large: payload.StoredArguments(s.Attached.GetInput())}
	}
}

// decodeExactly is Decode for the result of a method, which arrives in farm's own encoding.
func (i *Info) decodeExactly(to any) error {
	if v := reflect.ValueOf(to); v.Kind() != reflect.Pointer || v.IsNil() {
		return fmt.Errorf("%w: Decode needs a pointer to a variable, not %T", ErrInvalid, to)
	}
	if err := decode(i.encoded, nil, to, gotypes.Exact); err != nil {
		return fmt.Errorf("the result of task %s: %w", i.ID, err)
	}
	return nil
}

// CallEach is like View.Run, but returns the results, in the order of the view. After an error
// there are none.
func CallEach[Out any](ctx context.Context, v *View, t Task) ([]Out, error) {
	infos, err := v.Run(ctx, t)
	if err != nil {
		return nil, err
	}
	out := make([]Out, len(infos))
	if err := v.each(func(i int, _ *Namespace) error { return infos[i].Decode(&out[i]) }); err != nil {
		return nil, err
	}
	return out, nil
}
