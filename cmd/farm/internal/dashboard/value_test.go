package dashboard

import (
	"fmt"
	"testing"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

func TestTexts(t *testing.T) {
	mixed := newGrid(7, present.NewTable(present.Elements([]byte(`[{"z":9007199254740993,"a":"x"},{"a":null},5]`))))
	start := time.Now()
	job := newJobRow(&tasks.Job{Created: start, Inputs: 100, Done: 25, Succeeded: 25, Running: 2, Rate: 2.5}, start.Add(time.Hour))
	for _, c := range [][2]string{
		{count(-123456), "-123,456"},
		{plural(uint64(1_000_000), "task"), "1,000,000 tasks"},
		{byteSize(1536), "1.5 KiB"},
		{clip("aé", 2), "a…"},
		{command("task list", "--error", "it's $x", "a b"), `farm task list --error 'it'\''s $x' 'a b'`},
		{address("task", "id", "a/1&b", "empty", "", "from", 0), "task?id=a%2F1%26b&from=0"},
		{fmt.Sprintf("%q %q %q", mixed.Columns, mixed.Rows[0].Cells, mixed.Rows[1].Cells), `["z" "a" "value"] ["9007199254740993" "x" ""] ["" "null" ""]`},
		{job.Speed + " " + duration(job.Remaining()), "2.5 30 s"},
		{fmt.Sprint(markSource("f(", &tasks.TaskError{Message: "9:1: incomplete"})), "[{f(   [incomplete] 2}]"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestStreamLayout(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	d := layOutStream(&tasks.Timeline{Time: at(110), Attempts: []tasks.AttemptSpan{
		{Task: "running", Worker: "w", Started: at(50)},
		{Worker: "w", Started: at(101), Ended: at(103)},
		{Worker: "w", Started: at(102), Ended: at(105)}, // seems to need a third slot
	}}, 10*time.Second, []tasks.WorkerStatus{{ID: "w", Slots: 2}})
	got := d.Slowest[0].Task
	for _, b := range d.Workers[0].Bars {
		got += fmt.Sprintf(", %s+%s row %d", b.X, b.Width, b.Y/laneHeight)
	}
	if want := "running, 0.00%+100.00% row 0, 10.00%+20.00% row 1, 20.00%+30.00% row 1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// FuzzValues checks that each value has a preview.
func FuzzValues(f *testing.F) {
	f.Add(`[{"a":1},{"a":2,"b":[]},null,"NaN"]`, "")
	f.Add(`{"Pix":"AAAA","Stride":4,"Rect":{"Max":{"X":1,"Y":1}}}`, "*image.RGBA")
	f.Add(`{"Pix":"AAAA","Stride":4611686018427387904,"Rect":{"Max":{"X":1,"Y":5}}}`, "*image.Gray")
	f.Add(`{"Pix":"////","Stride":3,"Rect":{"Max":{"X":3,"Y":1}},"Palette":[]}`, "image.Image")
	f.Fuzz(func(t *testing.T, value, goType string) {
		d := preview([]byte(value), goType, "picture", maxMessage)
		d.Charts = chartsOf(0, present.Elements([]byte(value)), chartHeight)
		must(render(&screen{template: "value", Data: valueData{Value: d}}, "main"))(t)
	})
}
