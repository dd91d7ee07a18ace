package live

import (
	"cmp"
	"fmt"
	"io"
	"log"
	"maps"
	stdos "os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/command/argv"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/farm"
	"farm/internal/value/codec"
	"farm/internal/value/os"
	"farm/internal/work/nsimport"
	"farm/internal/work/taskopts"
)

// programName is the value of os.Args[0] in a cell.
const programName = "cell"

// exitFatal is the exit code of log.Fatal.
const exitFatal = 1

// hostPackages provides the compiled functions that cells of any engine can call. Cells
// call them from any goroutine.
type hostPackages struct {
	progress       func(done, total int)
	stdout, stderr io.Writer
	log            *log.Logger
	task           atomic.Pointer[ns.TaskInfo]
	submissions    atomic.Pointer[submissions] // what the current run submits and records; nil before the first run
	exit           func(code int)              // ends the run and does not return
	goroutines     func() int                  // returns the number of goroutines of the cell
	files          codec.Host                  // os.Stdout and os.Stderr

	mu            sync.Mutex
	args          []string // os.Args of the cell
	maxProcsValue int      // the value that the cell has passed to GOMAXPROCS, or 0
}

func (s *hostPackages) init(opt LoadOptions, exit func(code int), goroutines func() int) {
	s.progress, s.stdout, s.stderr = opt.Progress, opt.Stdout, opt.Stderr
	s.files = codec.Host{"os.Stdout": reflect.ValueOf(os.NewFile(s.stdout)), "os.Stderr": reflect.ValueOf(os.NewFile(s.stderr))}
	s.log = log.New(opt.Stderr, "", log.LstdFlags)
	s.exit, s.goroutines = exit, goroutines
	s.task.Store(&ns.TaskInfo{})
}

// beginRun sets the task of the next run, and resets the settings that earlier code can have
// changed.
func (s *hostPackages) beginRun(task *ns.TaskInfo, subs *submissions) {
	sameTask := s.task.Swap(task) == task
	s.submissions.Store(subs)
	s.mu.Lock()
	defer s.mu.Unlock()
	// The calls of one task reuse an unchanged os.Args, which saves an allocation for each.
	if !sameTask || !slices.Equal(s.args, []string{programName}) {
		s.args = []string{programName}
	}
	s.maxProcsValue = 0
	s.log.SetFlags(log.LstdFlags)
	if s.log.Prefix() != "" {
		s.log.SetPrefix("")
	}
}

// packages returns package farm, and those parts of the standard library that farm provides itself,
// as members by import path and name. A nil pointer such as (*farm.Task)(nil) stands for a type,
// and a reflect.Value for a variable.
func (s *hostPackages) packages() map[string]map[string]any {
	return map[string]map[string]any{
		"os":      s.osMembers(),
		"log":     s.logMembers(),
		"runtime": s.runtimeMembers(),
		"reflect": reflectMembers(),
		"farm":    s.farmMembers(),

		nsimport.Library: s.libraryMembers(), // package coord
	}
}

// reflectMembers returns the members of package reflect. Cells cannot name its types, but they
// reach them through the errors of package json.
func reflectMembers() map[string]any {
	return map[string]any{
		"DeepEqual": reflect.DeepEqual,
		"Value":     (*reflect.Value)(nil), "Type": (*reflect.Type)(nil), "Kind": (*reflect.Kind)(nil), "ChanDir": (*reflect.ChanDir)(nil),
		"Method": (*reflect.Method)(nil), "StructField": (*reflect.StructField)(nil), "StructTag": (*reflect.StructTag)(nil),
		"MapIter": (*reflect.MapIter)(nil),
	}
}

// farmMembers returns the members of package farm.
func (s *hostPackages) farmMembers() map[string]any {
	return map[string]any{
		"TaskID":    func() string { return s.ownTask().ID },
		"Attempt":   func() int { return s.ownTask().Attempt },
		"Namespace": func() string { return s.task.Load().Namespace },
		"Job":       func() string { return s.task.Load().Job },
		"Source":    func() string { return s.submissions.Load().source },
		"Task":      (*farm.Task)(nil),
		"Unique":    (*farm.Unique)(nil),
		"Needs":     (*farm.Needs)(nil),
		"Submit":    func(t farm.Task) string { return s.submissions.Load().submit(t) },
		"SubmitWith": func(t farm.Task, n farm.Needs) string {
			return s.submissions.Load().submitWith("farm.SubmitWith", t, n, farm.Options{}, nil)
		},
		"Options": (*farm.Options)(nil),
		"SubmitWithOptions": func(t farm.Task, n farm.Needs, o farm.Options) string {
			return s.submissions.Load().submitWith("farm.SubmitWithOptions", t, n, o, nil)
		},
		"Send":   s.send,
		"Wait":   s.wait,
		"Input":  encodeInput,
		"Result": s.result,
		"ScheduledFor": func() time.Time {
			task := s.ownTask()
			return taskopts.ScheduledFor(task.ID, task.RunAt)
		},
		"Arg": func(name string) string { return s.arguments()[name] },
		"Args": func() map[string]string {
			m := maps.Clone(s.arguments())
			if m == nil {
				m = map[string]string{}
			}
			return m
		},
		"Files": func() []string { return slices.Sorted(maps.Keys(s.task.Load().Files)) },
		"ReadFile": func(name string) ([]byte, error) {
			b, ok := s.task.Load().Files[name]
			if !ok {
				return nil, fmt.Errorf("this task has no file %q", name)
			}
			return slices.Clone(b), nil
		},
		"Progress": func(done, total int) {
			if s.progress != nil {
				s.progress(done, total)
			}
		},
		"Logf": func(format string, args ...any) { fmt.Fprintf(s.stderr, format+"\n", args...) },

		"CPUs":     func() int { return s.ownTask().CPUs },
		"Memory":   func() int64 { return s.ownTask().Memory },
		"Resource": func(name string) []string { return slices.Clone(s.ownTask().Resources[name]) },

		"Round":      s.round,
		"Group":      s.group,
		"VoteToStop": s.voteToStop,

		"SaveCheckpoint": s.saveCheckpoint,
		"LoadCheckpoint": s.loadCheckpoint,

		"InternalDecodePart": s.decodePart,
		"InternalEncodePart": s.encodePart,
	}
}

// result is farm.Result.
func (s *hostPackages) result(id string, v any) error {
	r, known := s.ownTask().Results[id]
	switch {
	case !known:
		return fmt.Errorf("this task does not run after task %s", id)
	case r.Missing != "":
		return fmt.Errorf("task %s has no result: %s", id, r.Missing)
	}
	decode := plainjson.Unmarshal
	if r.Type == argv.OutputType {
		decode = argv.UnmarshalOutput
	}
	err := decode(r.JSON, v)
	if err == nil {
		err = plainjson.CheckDecoded(v)
	}
	if err != nil {
		// A cell can store this error. It wraps nothing, so that workers of every release can
		// decode it.
		return fmt.Errorf("the result of task %s: %s", id, err.Error())
	}
	return nil
}

// osMembers returns the members of package os that cells can use. Cells see an empty environment.
func (s *hostPackages) osMembers() map[string]any {
	return map[string]any{
		"File":   (*os.File)(nil),
		"Stdout": s.files["os.Stdout"].Interface(),
		"Stderr": s.files["os.Stderr"].Interface(),
		"Args":   reflect.ValueOf(&s.args).Elem(),

		"ErrInvalid":          reflect.ValueOf(&stdos.ErrInvalid).Elem(),
		"ErrPermission":       reflect.ValueOf(&stdos.ErrPermission).Elem(),
		"ErrExist":            reflect.ValueOf(&stdos.ErrExist).Elem(),
		"ErrNotExist":         reflect.ValueOf(&stdos.ErrNotExist).Elem(),
		"ErrClosed":           reflect.ValueOf(&stdos.ErrClosed).Elem(),
		"ErrNoDeadline":       reflect.ValueOf(&stdos.ErrNoDeadline).Elem(),
		"ErrDeadlineExceeded": reflect.ValueOf(&stdos.ErrDeadlineExceeded).Elem(),
		"ErrProcessDone":      reflect.ValueOf(&stdos.ErrProcessDone).Elem(),
		"IsExist":             stdos.IsExist,
		"IsNotExist":          stdos.IsNotExist,
		"IsPermission":        stdos.IsPermission,
		"IsTimeout":           stdos.IsTimeout,
		"Expand":              stdos.Expand,
		"ExpandEnv":           func(text string) string { return stdos.Expand(text, func(string) string { return "" }) },

		"Exit":      s.exit,
		"Getenv":    func(string) string { return "" },
		"LookupEnv": func(string) (string, bool) { return "", false },
		"Environ":   func() []string { return []string{} },
	}
}

// runtimeMembers returns the members of package runtime that cells can use. The compiler
// has already replaced its constants.
func (s *hostPackages) runtimeMembers() map[string]any {
	return map[string]any{
		"Error":        (*runtime.Error)(nil),
		"Version":      runtime.Version,
		"GC":           runtime.GC,
		"Gosched":      runtime.Gosched,
		"KeepAlive":    func(any) {},
		"NumGoroutine": s.goroutines,
		"NumCPU":       func() int { return cmp.Or(s.task.Load().CPUs, runtime.NumCPU()) },
		"GOMAXPROCS":   s.maxProcs,
		"Goexit":       runtime.Goexit,
	}
}

// maxProcs is runtime.GOMAXPROCS. It stores n for the cell but does not change the process, which
// also runs other cells.
func (s *hostPackages) maxProcs(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := cmp.Or(s.maxProcsValue, runtime.GOMAXPROCS(0))
	if n > 0 {
		s.maxProcsValue = n
	}
	return old
}

// logMembers returns the members of package log that cells can use.
func (s *hostPackages) logMembers() map[string]any {
	const allowedFlags = log.Ldate | log.Ltime | log.Lmicroseconds | log.LUTC | log.Lmsgprefix
	fatal := func(text string) {
		s.log.Print(text)
		s.exit(exitFatal)
	}
	logAndPanic := func(text string) {
		s.log.Print(text)
		panic(text)
	}
	line := func(v []any) string { return strings.TrimSuffix(fmt.Sprintln(v...), "\n") }
	return map[string]any{
		"Flags":     s.log.Flags,
		"SetFlags":  func(f int) { s.log.SetFlags(f & allowedFlags) },
		"Prefix":    s.log.Prefix,
		"SetPrefix": s.log.SetPrefix,
		"Print":     func(v ...any) { s.log.Print(v...) },
		"Printf":    func(f string, v ...any) { s.log.Printf(f, v...) },
		"Println":   func(v ...any) { s.log.Println(v...) },
		"Fatal":     func(v ...any) { fatal(fmt.Sprint(v...)) },
		"Fatalf":    func(f string, v ...any) { fatal(fmt.Sprintf(f, v...)) },
		"Fatalln":   func(v ...any) { fatal(line(v)) },
		"Panic":     func(v ...any) { logAndPanic(fmt.Sprint(v...)) },
		"Panicf":    func(f string, v ...any) { logAndPanic(fmt.Sprintf(f, v...)) },
		"Panicln":   func(v ...any) { logAndPanic(line(v)) },
	}
}

// Host implements engine.
func (s *hostPackages) Host() codec.Host { return s.files }
