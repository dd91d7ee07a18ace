package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
	"farm/internal/base/wire"
	"farm/internal/command/argv"
	"farm/internal/program/protocol"
	"farm/internal/value"
)

// progressInterval is the minimum time between two reports of progress.
const progressInterval = 50 * time.Millisecond

// Task is the task of the running call, or of the function main.
type Task struct {
	*protocol.Request

	// The connection's callMu guards these fields.
	input     int    // index of the present input in the task
	submitted bool   // the call for this input has submitted a task that has needed the worker's reply
	posted    posted // the messages that have needed no such reply
	removes   bool   // the method has asked to remove its namespace
	// abandon leaves the present call to a new process, and does not return. It is nil unless that
	// call runs beside goroutines of earlier ones.
	abandon func()
}

// errNoTask is the error for a process that no worker has started, and for a goroutine that
// outlasts its call.
var errNoTask = errors.New("no task is running")

// Current returns the running task. Without a worker, that is the call in a unit test, or an empty
// task. It panics between calls, because an answer would be wrong for the later tasks of the
// process. The argument is the name of the calling function of package farm.
func Current(function string) *Task {
	if t := current.Load(); t != nil {
		return t
	}
	if r := TestRecording(); r != nil {
		return &Task{Request: &protocol.Request{Task: r.Task, Attempt: r.Attempt, Args: r.Args}}
	}
	if worker == nil {
		return &Task{Request: &protocol.Request{}}
	}
	panic("farm." + function + ": no task is running; one process serves many tasks, so use it in the called function, not in init or the value of a package-level variable")
}

// Progress reports progress, unless no task is running. It omits reports that follow the last one
// within progressInterval, except the final one.
func Progress(done, total int) {
	if worker == nil {
		return
	}
	worker.sendMu.Lock()
	defer worker.sendMu.Unlock()
	now := time.Now()
	isTooSoon := now.Sub(worker.lastProgress) < progressInterval && done != total
	if current.Load() == nil || isTooSoon {
		return
	}
	worker.lastProgress = now
	worker.sendLocked(protocol.FrameProgress, func(b []byte) []byte { return wire.AppendInt(wire.AppendInt(b, int64(done)), int64(total)) })
}

// Result stores the result of an earlier task in v.
func (t *Task) Result(id string, v any) error {
	dependency, known := t.After[id]
	switch {
	case !known:
		return fmt.Errorf("this task does not run after task %s", id)
	case dependency.Missing != "":
		return fmt.Errorf("task %s has no result: %s", id, dependency.Missing)
	}
	decode := plainjson.Unmarshal
	if dependency.Type == argv.OutputType { // the output of a command
		decode = argv.UnmarshalOutput
	}
	if err := decode(dependency.JSON, v); err != nil {
		return fmt.Errorf("the result of task %s: %w", id, err)
	}
	if err := plainjson.CheckDecoded(v); err != nil {
		return fmt.Errorf("farm.Result: %w, or use farm.ExactResult", err)
	}
	return nil
}

// call sends data for the present input to the worker, and returns the reply.
func (t *Task) call(frameType byte, data []byte) ([]byte, error) {
	if worker == nil {
		return nil, errNoTask
	}
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	if err := t.checkCaller(); err != nil {
		return nil, err
	}
	switch {
	// A goroutine of an earlier call may have sent this data, which then belongs to another input.
	case t.abandon != nil && len(data) > 0 && goroutineID() != servingGoroutine:
		t.abandon()
	case frameType == protocol.FrameSubmit, frameType == protocol.FrameSend, frameType == protocol.FrameCancelTimer:
		t.submitted = true
	case t.submitted && len(data) > 0: // of the remaining frames, only one that saves a checkpoint has data
		return nil, errors.New("the code has submitted a task, which a later attempt would not repeat: submit after the last checkpoint")
	}
	return worker.call(frameType, func(b []byte) []byte { return wire.AppendBytes(wire.AppendUint(b, uint64(t.input)), data) })
}

// checkCaller returns an error unless the calling goroutine can act for the task. The caller must
// hold callMu.
func (t *Task) checkCaller() error {
	switch {
	case current.Load() != t:
		return errNoTask
	// The timer may belong to another namespace of the deployment.
	case t.Method != nil && t.Method.Object != 0 && isTimer():
		return errors.New("the function of a timer cannot act for a method of a deployment: send a message with a delay instead")
	}
	return nil
}

// SaveCheckpoint stores v as the checkpoint of the present input. Without a worker, it only checks
// v.
func (t *Task) SaveCheckpoint(v any) error {
	if t.Method != nil {
		return errors.New("a later attempt would lack the changes of the fields: divide the work of a method into several calls")
	}
	data, err := value.EncodeCheckpoint(v)
	if err == nil && worker != nil {
		_, err = t.call(protocol.FrameCheckpoint, data)
	}
	return withoutCellAdvice(err)
}

// LoadCheckpoint loads the checkpoint of the present input, and reports whether there is one.
func (t *Task) LoadCheckpoint(v any) (bool, error) {
	if err := value.CheckCheckpointTarget(v); err != nil || worker == nil {
		return false, err
	}
	data, err := t.call(protocol.FrameCheckpoint, nil) // no data means to load
	if err != nil || len(data) == 0 {
		return false, err
	}
	err = value.DecodeCheckpoint(data, v)
	return err == nil, err
}

// Submit passes the description of a task to the worker, and returns the ID of the task. The worker
// ends the attempt if the task is invalid.
func (t *Task) Submit(description any) (string, error) {
	data, err := encodeTask(description)
	if err != nil && worker != nil { // the worker then makes the attempt fail with this reason
		data, err = json.Marshal(protocol.Unsendable{Reason: err.Error()})
	}
	if err != nil {
		return "", err
	}
	id, err := t.call(protocol.FrameSubmit, data)
	return string(id), err
}

// encodeTask returns the JSON for the description of a task, or an error if that would not be
// exact.
func encodeTask(description any) ([]byte, error) {
	if text, found := invalidText(reflect.ValueOf(description)); found {
		return nil, fmt.Errorf("the text %.40q is not valid UTF-8", text)
	}
	return json.Marshal(description)
}

// invalidText returns a string in the description of a task that JSON would change.
func invalidText(v reflect.Value) (text string, found bool) {
	switch v.Kind() {
	case reflect.String:
		return v.String(), !utf8.ValidString(v.String())
	case reflect.Struct:
		for i := 0; i < v.NumField() && !found; i++ {
			text, found = invalidText(v.Field(i))
		}
	case reflect.Slice:
		for i := 0; i < v.Len() && !found && v.Type().Elem().Kind() == reflect.String; i++ {
			text, found = invalidText(v.Index(i))
		}
	case reflect.Map:
		for entry := v.MapRange(); !found && entry.Next(); {
			text, found = invalidText(entry.Key())
			if !found {
				text, found = invalidText(entry.Value())
			}
		}
	}
	return text, found
}
