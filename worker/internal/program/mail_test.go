package program_test

import (
	"testing"
	"time"

	"farm/tasks"
)

var mail = builder("mail", "mail")

// In an idle process, the monitor of the runtime would wake by itself only after a minute.
func TestTightLoopIsPreemptedWithOneProcessor(t *testing.T) {
	u := use(t, mail)
	task := u.program.Method("Office.Spin")
	task.Namespace, task.CPUs, task.Timeout = "spin"+tasks.NewID(), 1, 45*time.Second
	for range 5 {
		u.must(u.run(task).Err())
	}
}
