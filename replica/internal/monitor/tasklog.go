package monitor

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// MaxTaskLines is the number of log lines about tasks in each second, unless the level is
	// debug.
	MaxTaskLines = 100
	// bufferedLines is the number of lines that can wait for Run. Further lines are omitted.
	bufferedLines = 4096
	// reportOmittedEvery is the time between two lines that count the omitted ones.
	reportOmittedEvery = 10 * time.Second
)

// TaskLog logs the events of tasks: failures at the level info, and the others at debug. The lines
// contain no messages of errors, because those can contain the data of users.
type TaskLog struct {
	log     *slog.Logger
	lines   chan *slog.Record
	omitted atomic.Int64 // lines since the last reportOmitted

	second int64 // the second of log time in which the last entry was
	logged int   // lines in that second
}

// NewTaskLog returns a log that writes nothing before Run.
func NewTaskLog(log *slog.Logger) *TaskLog {
	return &TaskLog{log: log, lines: make(chan *slog.Record, bufferedLines)}
}

// Run writes lines until ctx has ended and none is left.
func (l *TaskLog) Run(ctx context.Context) {
	tick := time.NewTicker(reportOmittedEvery)
	defer tick.Stop()
	defer l.reportOmitted()
	for ctx.Err() == nil || len(l.lines) > 0 {
		select {
		case line := <-l.lines:
			_ = l.log.Handler().Handle(ctx, *line) // slog.Logger ignores this error too
		case <-tick.C:
			l.reportOmitted()
		case <-ctx.Done():
		}
	}
}

func (l *TaskLog) reportOmitted() {
	if n := l.omitted.Swap(0); n > 0 {
		l.log.Info("the log omits events of tasks, because there are too many", "omitted", n)
	}
}

// add queues the lines for the events of one entry, and never blocks. now is the log time.
func (l *TaskLog) add(now int64, events []taskEvent) {
	if !l.log.Enabled(context.Background(), slog.LevelInfo) {
		return
	}
	debug := l.log.Enabled(context.Background(), slog.LevelDebug)
	if second := now / int64(time.Second); second != l.second {
		l.second, l.logged = second, 0
	}
	for i := range events {
		event := &events[i]
		if event.cause == "" && !debug {
			continue // only failures are logged at the level info
		}
		endsTask := event.result == succeeded || event.result == failed || event.result == cancelled
		if event.kind == attemptEnded && endsTask {
			continue // the event for the end of the task follows, and has the same result
		}
		exceedsRate := l.logged >= MaxTaskLines && !debug
		if exceedsRate || len(l.lines) == cap(l.lines) {
			l.omitted.Add(1)
			continue
		}
		l.logged++
		l.lines <- event.line() // does not block, because there is only one sender
	}
}

// line returns the log line for an event.
func (e *taskEvent) line() *slog.Record {
	r := slog.NewRecord(time.Now(), slog.LevelDebug, "attempt "+e.result, 0)
	switch {
	case e.kind == attemptAssigned:
		r.Message = "attempt assigned"
	case e.kind == taskEnded:
		r.Message = "task " + e.result
	case e.result == retried:
		r.Message = "attempt failed"
	}
	if e.cause != "" {
		r.Level = slog.LevelInfo
	}
	for name, value := range e.fields {
		r.AddAttrs(slog.String(name, value))
	}
	r.AddAttrs(slog.Int64("attempt", int64(e.attempt)))
	return &r
}

// fields yields the names and values that describe an event in logs and spans. It omits empty
// values.
func (e *taskEvent) fields(yield func(name, value string) bool) {
	task := e.task
	all := [...]struct{ name, value string }{
		{"task", task.ID}, {"namespace", task.Namespace}, {"queue", queueOf(task)}, {"job", task.Job},
		{"handler", handlerOf(task)}, {"worker", e.worker}, {"cause", e.cause},
	}
	for _, field := range all {
		if field.value != "" && !yield(field.name, field.value) {
			return
		}
	}
}
