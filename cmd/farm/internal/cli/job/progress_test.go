package job

import (
	"slices"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

func TestProgressLine(t *testing.T) {
	for _, c := range []struct {
		done, submitted, total int64
		passed                 time.Duration
		want                   string
	}{
		{0, 10, 100, 0, "[                              ] 0/100  0.0/s"},
		{50, 60, 100, 10 * time.Second, "[===============               ] 50/100  5.0/s  10s left"},
		{100, 100, 100, time.Second, "[==============================] 100/100  waiting for the end of the job"},
		{3, 10, 0, time.Minute, "3 of 10 read so far  3.0/min"},
	} {
		if got := progressLine(nil, c.done, c.submitted, c.total, c.passed, "waiting for the end of the job"); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestJobLine(t *testing.T) {
	begun := &tasks.Job{State: "running", Total: 100, Succeeded: 20}
	for want, j := range map[string]*tasks.Job{
		"[============                  ] 40/100  2.0/s  30s left":                              {State: "running", Total: 100, Succeeded: 40},
		"[==============================] 100/100  8.0/s  3 failed":                             {State: "failed", Total: 100, Succeeded: 97, Failed: 3},
		"[=========                     ] 60/200  4.0/s  35s left":                              {State: "running", Total: 100, Succeeded: 40, Folds: 40, Folded: 20},
		"[======                        ] 20/100  0.0/s":                                        begun,
		"40 tasks done, waiting for the end of the input  2.0/s":                                {State: "open", Succeeded: 40},
		"[==============================] 198/198  18/s  2 failed":                              {State: "failed", Total: 100, Succeeded: 98, Failed: 2, Folds: 98, Folded: 98},
		"[===============               ] 500/1000  48/s  10s left  1/3 tasks folded  1 failed": {State: "running", Total: 8, Succeeded: 3, Failed: 1, Folds: 3, Folded: 1, Inputs: 1000, Done: 500},
		"70 inputs done, waiting for the end of the input  5.0/s":                               {State: "open", Succeeded: 2, Inputs: 90, Done: 70},
	} {
		if got := jobLine(begun, j, 10*time.Second); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestStageLines(t *testing.T) {
	waits := tasks.JobWait{Cause: "earlier-job", Text: "job clean", Tasks: 5}
	earlier := []*tasks.Job{
		{ID: "clean", Inputs: 100, Done: 49, Succeeded: 49, Failed: 1, Running: 2, Rate: 5},
		{ID: "analyse", Inputs: 100, Done: 40, Succeeded: 40, Failed: 1, Skipped: 1, SkippedTasks: 1, Running: 2, Rate: 500, Waiting: waits},
	}
	last := progressLine(&tasks.Job{Waiting: waits, Running: 1, Rate: 9}, 10, 100, 100, time.Second, "")
	want := []string{
		"clean   [==============                ] 49/100  1 failed  5.0/s  10s left",
		"analyse [============                  ] 40/100  1 skipped  waits for job clean",
		"plot    [===                           ] 10/100  waits for job clean",
	}
	if got := stageLines(earlier, &tasks.Job{ID: "plot"}, last); !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
	if left := earlier[1].Remaining(); left != 0 {
		t.Errorf("a stage that waits for an earlier job promises %v", left)
	}
	long := append(slices.Repeat([]*tasks.Job{{ID: "done", State: "succeeded"}}, 30), earlier...)
	if got := stageLines(long, &tasks.Job{ID: "plot"}, last); len(got) != maxStageLines+2 || !slices.Equal(got[len(got)-3:], want) {
		t.Errorf("a long pipeline has the lines\n%s", strings.Join(got, "\n"))
	}
}

func TestLogGetsFewLinesOfStages(t *testing.T) {
	var notes stageNotes
	first, begun := &tasks.Job{ID: "a", Inputs: 9}, time.Now()
	due := func(seconds int) bool {
		return notes.due([]*tasks.Job{first, {ID: "b", Inputs: 9}}, begun.Add(time.Duration(seconds)*time.Second))
	}
	got := []bool{due(0), due(100)}
	first.Done++
	got = append(got, due(101))
	first.Done++
	got = append(got, due(102))
	first.Finished = begun
	got = append(got, due(103))
	if want := []bool{true, false, true, false, true}; !slices.Equal(got, want) || notes.lastLine != "a: 2/9 done | b: 0/9 done" {
		t.Errorf("got %v and %q, want %v", got, notes.lastLine, want)
	}
}
