package task

import (
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/cli/work"
	"farm/tasks"
)

// TestSubmitSteps validates and runs options without a command line.
func TestSubmitValidation(t *testing.T) {
	cell := func(o submitOptions) *submitOptions {
		o.Code, o.HasCode = "1 // value 1", true
		return &o
	}
	for want, o := range map[string]*submitOptions{
		"give one of FILE.go":     {},
		"--after-any needs":       cell(submitOptions{afterAny: true}),
		"use only one of":         cell(submitOptions{TaskOptions: work.TaskOptions{Task: tasks.Task{After: []string{"a"}}}, afterAny: true, afterAll: true}),
		"either --delay or --at":  cell(submitOptions{TaskOptions: work.TaskOptions{Task: tasks.Task{Delay: 1, At: time.Now()}}}),
		"--retries: 1001 is out":  cell(submitOptions{TaskOptions: work.TaskOptions{Task: tasks.Task{Retries: 1001}}}),
		"--keep: -1ns is out":     cell(submitOptions{TaskOptions: work.TaskOptions{Task: tasks.Task{Keep: -1}}}),
		"--deadline: -1ns is out": cell(submitOptions{TaskOptions: work.TaskOptions{Task: tasks.Task{Within: -1}}}),
	} {
		if err := o.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}
