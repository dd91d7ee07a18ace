package job

import (
	"testing"
	"time"

	"farm/tasks"
)

func TestStoredText(t *testing.T) {
	for _, c := range []struct {
		job  tasks.Job
		keep time.Duration
		want string
	}{
		{tasks.Job{State: "succeeded", StoredBytes: 1 << 30}, defaultKeep, "1GiB in the farm for 7 days"},
		{tasks.Job{State: "failed", StoredBytes: 3 << 30, SharedBytes: 1 << 30}, 90 * time.Minute, "3GiB in the farm for 1h30m0s"},
		{tasks.Job{State: "succeeded", StoredBytes: 500, SharedBytes: 1 << 30}, defaultKeep, "1GiB of shared files in the farm for a day"},
		{tasks.Job{State: "succeeded", StoredBytes: 1 << 30, SharedBytes: 2 << 30}, day, "1GiB in the farm for 1 day, and 2GiB of shared files for a day"},
		{tasks.Job{State: "succeeded", StoredBytes: 1 << 30, SharedBytes: 3 << 30}, day, "1GiB in the farm for 1 day"},
	} {
		c.job.ID = "j"
		if got, want := storedText(&c.job, c.keep), "job j keeps up to "+c.want+`; "farm job remove j" frees that space`; got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}
