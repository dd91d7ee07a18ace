package farm

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"farm/internal/program/host"
)

// The functions of this package only pass calls on to package host, which is the runtime of a
// program. host.Current returns the running task, and its argument names the calling function for
// the panic if no task runs.

func init() { host.CheckBuilder() }

// TaskID returns the ID of the running task.
func TaskID() string { return host.Current("TaskID").Task }

// Attempt returns the number of the current attempt, beginning with 1.
func Attempt() int { return max(int(host.Current("Attempt").Attempt), 1) }

// Job returns the ID of the task's job, or "" if the task belongs to none.
func Job() string { return host.Current("Job").Job }

// Namespace returns the namespace of the running method, and "" anywhere else.
func Namespace() string {
	if r := host.TestRecording(); r != nil { // the method runs in package farmtest
		return r.Namespace
	}
	return host.Namespace()
}

// Send is To(namespace).Send(function, args...) for code that also runs as a cell. Other programs
// use [To], which takes the method itself instead of its name.
func Send(namespace, function string, args ...any) string {
	return To(namespace).send("Send", function, args)
}

// RemoveNamespace removes the namespace of the running method if that method succeeds. The waiting
// messages that the namespace has sent to itself, such as its timers and replies, are cancelled.
// The other messages of the method leave as usual. A later call begins with zero values.
func RemoveNamespace() {
	if r := host.TestRecording(); r != nil {
		r.RemoveNamespace()
		return
	}
	check("RemoveNamespace", host.Current("RemoveNamespace").RemoveNamespace())
}

// Source returns "". It exists for code that also runs as a cell, where Source returns the source
// of that cell. In both cases, a task with this Source and a Call calls a function of the same
// code.
func Source() string { return "" }

// ScheduledFor returns the time for which a schedule submitted this task. It returns the zero time
// for other tasks.
func ScheduledFor() time.Time {
	if at := host.Current("ScheduledFor").ScheduledFor; at != 0 {
		return time.Unix(0, at).UTC()
	}
	return time.Time{}
}

// Result stores the result of another task in v, as json.Unmarshal does. This task must run after
// the other task. If the other task failed or has no result, the error has the reason. It is an
// error too if v gets a struct with an unexported field, unless that field has the tag `json:"-"`.
func Result(id string, v any) error { return host.Current("Result").Result(id, v) }

// ExactResult is like Result for a message to a method. It does not use JSON, so it also sets
// unexported fields.
func ExactResult(id string, v any) error { return host.Current("ExactResult").ExactResult(id, v) }

// Arg returns the task's argument with the given name, or "" if there is none.
func Arg(name string) string { return host.Current("Arg").Args[name] }

// Args returns all arguments of the task.
func Args() map[string]string {
	args := map[string]string{}
	maps.Copy(args, host.Current("Args").Args)
	return args
}

// Files returns the paths of the files in the private folder, sorted. It omits granted folders.
func Files() []string {
	var paths []string
	_ = fs.WalkDir(os.DirFS(host.Home()), ".", func(path string, d fs.DirEntry, _ error) error {
		if d != nil && d.Type().IsRegular() {
			paths = append(paths, path)
		}
		return nil
	})
	slices.Sort(paths)
	return paths
}

// ReadFile returns the content of a file in the private folder, or an error if the task has no such
// file.
func ReadFile(name string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(host.Home(), name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("this task has no file %q", name)
	}
	return b, err
}

// Progress reports the progress of the task: done of total steps.
func Progress(done, total int) { host.Progress(done, total) }

// SaveCheckpoint stores v, or the variable to which it points, as the progress of the task. It
// returns when the checkpoint is durable. In a function that is called for inputs, each input has
// its own checkpoint.
//
// A later attempt skips the code before the checkpoint. So SaveCheckpoint returns an error after
// Submit. The checkpoint contains the files that the call has written into its private folder, so
// flush them first. LoadCheckpoint restores them.
func SaveCheckpoint(v any) error {
	if err := host.Current("SaveCheckpoint").SaveCheckpoint(v); err != nil {
		return fmt.Errorf("farm.SaveCheckpoint: %w", err)
	}
	return nil
}

// LoadCheckpoint sets the variable to which v points to the newest checkpoint. It returns false and
// leaves the variable as it is if there is none, or if the results of other tasks have changed
// since it was saved.
func LoadCheckpoint(v any) (found bool, err error) {
	if found, err = host.Current("LoadCheckpoint").LoadCheckpoint(v); err != nil {
		return false, fmt.Errorf("farm.LoadCheckpoint: %w", err)
	}
	return found, nil
}

// CPUs returns the number of CPUs that the task has asked for, or 0.
func CPUs() int { return host.Current("CPUs").CPUs }

// Memory returns the bytes of memory that the task has asked for, or 0.
func Memory() int64 { return host.Current("Memory").Memory }

// Resource returns the attempt's units of a counted resource, such as the numbers of its GPUs. No
// other attempt on the worker has them at the same time. It returns nil if the task has not asked
// for the resource.
func Resource(name string) []string { return slices.Clone(host.Current("Resource").Units[name]) }

// Logf writes a line to the log of the task.
func Logf(format string, args ...any) { fmt.Fprintln(os.Stderr, fmt.Sprintf(format, args...)) }

// InternalRegister is for the code that farm adds to a program. It makes a function available for
// calls.
func InternalRegister(name string, function any) { host.Register(name, function) }

// InternalRegisterMethod is like InternalRegister for a method.
func InternalRegisterMethod(name string, method any) { host.RegisterMethod(name, method) }

// InternalRegisterType is for the code that farm adds to a program. It lets interfaces in stored
// fields hold a type.
func InternalRegisterType(sample any) { host.RegisterType(sample) }

// InternalRegisterVariable is for the code that farm adds to a program. It keeps the pointer in a
// variable out of stored fields.
func InternalRegisterVariable(name string, address any) { host.RegisterVariable(name, address) }

// InternalOnlyComputes is for the code that farm adds to a program. It states that no call can
// change a file.
func InternalOnlyComputes() { host.OnlyComputes() }

// InternalServe is for the code that farm adds to a program. It answers calls, or returns if main
// has to run. main is nil if the program has no such function.
func InternalServe(main func()) { host.Serve(main != nil) }
