package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/dashboard"
	"farm/internal/testutil/tier"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// These tests send each row of taskopts.Table along each path of a task. A new row needs a change
// here if optionSample has no value for its type, or if cells cannot set the option.

// sampleOption is an option with a value that no other option has.
type sampleOption struct {
	taskopts.Option
	value any      // as in taskopts.Values
	text  string   // part of each output that shows the option
	flags []string // arguments that set it
	json  string   // part of its JSON field, if that is not text
}

// optionSample returns a sample for row i. Samples with different names have different unique keys.
func optionSample(t *testing.T, i int, name string) sampleOption {
	s := sampleOption{Option: taskopts.Table[i]}
	switch zero := reflect.ValueOf(taskopts.Values{}).FieldByName(s.Name).Interface(); zero.(type) {
	case time.Duration:
		s.value = min(time.Duration(i+1)*(time.Hour+time.Minute), time.Duration(s.Most))
	case int:
		s.value = min(700+i, int(s.Most))
	case int64:
		s.value, s.text, s.json = int64(3<<20), "3MiB", "3145728"
	case map[string]int:
		s.value, s.text, s.json = map[string]int{"gpu": 77}, "gpu=77", "77"
	case string:
		s.value = fmt.Sprint("text", i)
	case time.Time:
		date := time.Now().UTC().Truncate(time.Hour).AddDate(0, 0, i+1)
		s.value, s.text = date, date.Format(time.RFC3339)
	case []string:
		s.value, s.text = []string{"earlier"}, "earlier"
	case map[string]string:
		s.text = fmt.Sprint("value", i)
		s.value, s.flags = map[string]string{"name": s.text}, []string{"--" + s.Flag, "name=" + s.text}
	case taskopts.UniqueKey:
		s.text = "key-" + name
		s.value, s.flags = taskopts.UniqueKey{Key: s.text, For: time.Hour}, []string{"--unique", s.text, "--unique-while", "1h"}
	default:
		t.Fatalf("there is no sample for %s, a %T", s.Name, zero)
	}
	if s.Name == "AfterWhen" {
		s.value, s.text, s.flags = "any", "any", []string{"--after-any"}
	}
	if s.Name == "Duration" { // it must not exceed the timeout
		s.value = 4 * time.Minute
	}
	if s.text == "" {
		s.text = fmt.Sprint(s.value)
	}
	if s.flags == nil {
		s.flags = []string{"--" + s.Flag, s.text}
	}
	return s
}

// sampleSet is the options of one task.
type sampleSet []sampleOption

func allSamples(t *testing.T, name string) (set sampleSet) {
	for i := range taskopts.Table {
		set = append(set, optionSample(t, i, name))
	}
	return set
}

func (set sampleSet) where(keep func(sampleOption) bool) sampleSet {
	return slices.DeleteFunc(slices.Clone(set), func(s sampleOption) bool { return !keep(s) })
}

func (set sampleSet) without(names ...string) sampleSet {
	return set.where(func(s sampleOption) bool { return !slices.Contains(names, s.Name) })
}

// eachSet calls f with two sets, which together have all options. Dates and durations exclude each
// other.
func eachSet(t *testing.T, f func(id string, set sampleSet)) {
	name := filepath.Base(t.Name())
	f(name+"-durations", allSamples(t, name+"-durations").without("At", "Deadline"))
	f(name+"-dates", allSamples(t, name+"-dates").without("Delay", "Within"))
}

func (set sampleSet) command(before []string, after ...string) []string {
	for _, s := range set {
		before = append(before, s.flags...)
	}
	return append(before, after...)
}

// filled returns a struct with the options. It fails if the struct lacks one.
func filled[T any](t *testing.T, set sampleSet, v T) T {
	t.Helper()
	fields := map[string]any{}
	for _, s := range set {
		fields[s.Name] = s.value
	}
	d := json.NewDecoder(bytes.NewReader(succeeds(json.Marshal(fields))(t)))
	d.DisallowUnknownFields()
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%T: %v", v, err)
	}
	return v
}

func succeeds[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// checkFields checks that a task has the options.
func (set sampleSet) checkFields(t *testing.T, task *tasks.Task) {
	t.Helper()
	for _, s := range set {
		got := succeeds(json.Marshal(reflect.ValueOf(*task).FieldByName(s.Name).Interface()))(t)
		if want := succeeds(json.Marshal(s.value))(t); !bytes.Equal(got, want) {
			t.Errorf("%s: %s is %s, not %s", task.ID, s.Name, got, want)
		}
	}
}

// checkText checks that a text or page shows the options.
func (set sampleSet) checkText(t *testing.T, what, text string) {
	t.Helper()
	for _, s := range set {
		if !regexp.MustCompile(`[ >=":]` + regexp.QuoteMeta(s.text) + `[\s,<"}]`).MatchString(text) {
			t.Errorf("%s lacks %s (%s):\n%s", what, s.Name, s.text, text)
		}
	}
}

// optionFarm is a farm in which no worker has the labels of the samples, so their tasks stay
// queued.
type optionFarm struct {
	*tasks.Client
	dir     string
	browser *http.Client
	pages   string // address of the dashboard
}

func startOptionFarm(t *testing.T) *optionFarm {
	f := &optionFarm{dir: t.TempDir(), browser: &http.Client{Jar: succeeds(cookiejar.New(nil))(t)}}
	f.Client = succeeds(tasks.Dial(t.Context(), startFarm(t, f.dir).Addrs()...))(t)
	t.Cleanup(func() { _ = f.Close() })
	succeeds(f.Submit(t.Context(), tasks.Task{ID: "earlier", Handler: "absent"}))(t)

	server := httptest.NewUnstartedServer(nil)
	pages := dashboard.New(t.Context(), dashboard.Setup{URL: &url.URL{Scheme: "http", Host: server.Listener.Addr().String()}})
	server.Config.Handler = pages
	server.Start()
	t.Cleanup(server.Close)
	login, code, _ := strings.Cut(succeeds(pages.Link(t.Context(), f.Client))(t), "#")
	answer, err := f.browser.PostForm(login, url.Values{"code": {code}})
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	f.pages = server.URL + "/"
	return f
}

func (f *optionFarm) run(t *testing.T, args ...string) string {
	t.Helper()
	r := runProcess(t, f.dir, "1\n", args...)
	if r.code != 0 {
		t.Fatalf("%q: %+v", args, r)
	}
	return r.out
}

// checkTask checks that the farm has a task with the options. Delay and At become its NotBefore.
func (f *optionFarm) checkTask(t *testing.T, id string, set sampleSet) {
	t.Helper()
	i := succeeds(f.Get(t.Context(), id))(t)
	i.Options.At, i.Options.Delay = i.NotBefore, i.NotBefore.Sub(i.Submitted)
	set.checkFields(t, i.Options)
}

// checkShown checks the text, JSON and template of a command show, and a page of the dashboard.
// inner is the field of the JSON object that has the options, if it does not have them itself.
func (f *optionFarm) checkShown(t *testing.T, noun, id, inner, page string, set sampleSet) {
	t.Helper()
	set.checkText(t, noun+" show", f.run(t, noun, "show", id))

	answer, err := f.browser.Get(f.pages + page)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	html := string(succeeds(io.ReadAll(answer.Body))(t))
	set.checkText(t, "the page "+page, strings.ReplaceAll(html, ".000Z", "Z"))

	var object map[string]any
	d := json.NewDecoder(strings.NewReader(f.run(t, noun, "show", "--json", id)))
	d.UseNumber()
	if err := d.Decode(&object); err != nil {
		t.Fatal(err)
	}
	template, path := "", "."
	if inner != "" {
		object, _ = object[inner].(map[string]any)
		path += inner + "."
	}
	set = slices.Clone(set)
	for i, s := range set {
		s.text = cmp.Or(s.json, s.text)
		set[i] = s
		key := strings.ToLower(regexp.MustCompile(`([a-z])([A-Z])`).ReplaceAllString(s.Name, "${1}_$2"))
		if s.Name == "At" {
			key = "not_before"
		}
		if !strings.Contains(fmt.Sprint(object[key]), s.text) {
			t.Errorf("%s show --json has %v in %s, not %s", noun, object[key], key, s.text)
		}
		template += " {{json " + path + key + "}}"
	}
	set.checkText(t, noun+" show -o", f.run(t, noun, "show", "-o", template, id))
}

// checkRefused checks that a command refuses each of the options.
func (f *optionFarm) checkRefused(t *testing.T, set sampleSet, before []string, after ...string) {
	t.Helper()
	for _, s := range set {
		if r := runProcess(t, f.dir, "1\n", (sampleSet{s}).command(before, after...)...); r.code == 0 || !strings.Contains(r.err, s.flags[0]) && !strings.Contains(r.err, s.Name) {
			t.Errorf("%q with %q: %+v", before, s.flags, r)
		}
	}
}

func TestEveryOptionOnEveryPath(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := startOptionFarm(t)
	t.Run("submit", f.testSubmit)
	t.Run("batch", f.testBatch)
	t.Run("map", f.testMap)
	t.Run("job", f.testJob)
	t.Run("schedule", f.testSchedule)
	t.Run("work", f.testWorkOfSchedule)
	t.Run("repeat", f.testRepeatedSchedule)
	t.Run("handler", f.testChildOfHandler)
	t.Run("vm", f.testChildOfCell)
	t.Run("yaegi", f.testChildOfCell)
}

func (f *optionFarm) testSubmit(t *testing.T) {
	eachSet(t, func(id string, set sampleSet) {
		f.run(t, set.command([]string{"submit", "--detach", "--id", id, "-c", "1"})...)
		f.checkTask(t, id, set)
		f.checkShown(t, "task", id, "", "task?id="+id, set.without("Delay")) // checkTask has compared it with NotBefore

		succeeds(f.Cancel(t.Context(), id))(t)
		succeeds(f.Retry(t.Context(), id))(t)
		f.checkTask(t, id, set.without("Delay", "At")) // a retry starts at once
	})
}

func (f *optionFarm) testBatch(t *testing.T) {
	eachSet(t, func(id string, set sampleSet) {
		succeeds(f.SubmitMany(t.Context(), []tasks.Task{{Handler: "absent"}, filled(t, set, tasks.Task{ID: id, Handler: "absent"})}))(t)
		f.checkTask(t, id, set)
	})
}

const optionProgram = "func F(n int) int { return n }"

func (f *optionFarm) testMap(t *testing.T) {
	all := allSamples(t, "map")
	set, refused := all.where(func(s sampleOption) bool { return !s.NoMap }), all.where(func(s sampleOption) bool { return s.NoMap })
	succeeds(f.Map(filled(t, set, tasks.Map{ID: "library", Source: optionProgram, Call: "F", Chunk: 1}), tasks.Values([]int{1, 2})).Submit(t.Context()))(t)
	f.checkTask(t, "library.1", set)

	if err := os.WriteFile(filepath.Join(f.dir, "f.go"), []byte(optionProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	command := []string{"map", "--detach", "--id", "map", "--call", "F"}
	// The After of a map belongs to pipelines, so it names jobs, and refuses a task.
	r := runProcess(t, f.dir, "1\n", slices.Concat(command, []string{"--after", "earlier", "f.go"})...)
	if r.code != exitUsage || !strings.Contains(r.err, "earlier is a task, but a stage follows jobs") {
		t.Errorf("--after with a task: %+v", r)
	}
	refused = refused.without("After")
	f.checkRefused(t, refused, command, "f.go")
	for _, s := range refused {
		if _, ok := reflect.TypeFor[tasks.Map]().FieldByName(s.Name); ok {
			t.Errorf("tasks.Map has %s, but its row says NoMap", s.Name)
		}
	}
	f.run(t, set.command(command, "f.go")...)
	f.checkTask(t, "map.0", set)
	f.checkShown(t, "job", "map", "options", "job?id=map", set)

	succeeds(f.Cancel(t.Context(), "map.0"))(t)
	succeeds(f.JobHandle("map").Retry(t.Context()))(t)
	f.checkTask(t, "map.0/r1", set)
}

// A job whose client submits the tasks itself takes all options but a unique key.
func (f *optionFarm) testJob(t *testing.T) {
	eachSet(t, func(id string, set sampleSet) {
		succeeds(f.OpenJob(t.Context(), tasks.JobSpec{ID: id, Source: optionProgram, Call: "F"}))(t)
		task := tasks.Task{ID: id, Job: id, Call: "F", Inputs: []json.RawMessage{[]byte("1")}}
		if _, err := f.Submit(t.Context(), filled(t, set, task)); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "unique key") {
			t.Errorf("with a unique key: %v", err)
		}
		succeeds(f.Submit(t.Context(), filled(t, set.without("Unique"), task)))(t)
		f.checkTask(t, id, set.without("Unique"))
		if options := succeeds(f.MapOptions(t.Context(), id))(t); options != nil {
			t.Errorf("a job that is not a map has the options %+v", options)
		}
	})
}

func scheduleSamples(t *testing.T, name string) sampleSet {
	return allSamples(t, name).where(func(s sampleOption) bool { return !s.NoSchedule })
}

func (f *optionFarm) testSchedule(t *testing.T) {
	refused := allSamples(t, "refused").where(func(s sampleOption) bool { return s.NoSchedule })
	f.checkRefused(t, refused, []string{"cron", "add", "-c", "1"}, "refused", "@yearly")
	for _, s := range refused {
		_, err := f.Schedule(t.Context(), tasks.Schedule{Name: "refused", Spec: "@yearly", Task: filled(t, sampleSet{s}, tasks.Task{Source: "1"})})
		if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), s.Name+": the task of a schedule cannot") {
			t.Errorf("%s: %v", s.Name, err)
		}
	}

	set := scheduleSamples(t, "paused")
	f.run(t, set.command([]string{"cron", "add", "-c", "1"}, "paused", "@yearly")...)
	set.checkFields(t, &succeeds(f.PauseSchedule(t.Context(), "paused"))(t).Task)
	f.checkShown(t, "cron", "paused", "", "schedules", set)
	f.checkTask(t, succeeds(f.RunSchedule(t.Context(), "paused"))(t).ID, set)

	set = scheduleSamples(t, "often")
	i := succeeds(f.Schedule(t.Context(), tasks.Schedule{Name: "often", Spec: "@every 1s", Task: filled(t, set, tasks.Task{Source: "1"})}))(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for poll := time.Tick(50 * time.Millisecond); i.LastTask == ""; <-poll {
		i = succeeds(f.GetSchedule(ctx, "often"))(t)
	}
	f.checkTask(t, i.LastTask, set)
}

// The same schedule is accepted again, and one that lacks an option is a conflict that names it.
func (f *optionFarm) testRepeatedSchedule(t *testing.T) {
	set := scheduleSamples(t, "repeat")
	put := func(set sampleSet) error {
		_, err := f.Schedule(t.Context(), tasks.Schedule{Name: "repeat", Spec: "@yearly", Task: filled(t, set, tasks.Task{Source: "1"})})
		return err
	}
	if err := errors.Join(put(set), put(set)); err != nil {
		t.Fatal(err)
	}
	for _, s := range set {
		if err := put(set.without(s.Name)); !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), "different options ("+s.Noun+")") {
			t.Errorf("without %s: %v", s.Name, err)
		}
	}
}

func (f *optionFarm) testChildOfHandler(t *testing.T) {
	eachSet(t, func(id string, set sampleSet) {
		child, mux := filled(t, set, tasks.Task{Handler: "absent"}), tasks.NewMux()
		tasks.Declare[any, string](id, tasks.Task{}).Handle(mux, func(ctx context.Context, _ any) (string, error) { return tasks.FromContext(ctx).Submit(child) })
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		ended := make(chan error)
		go func() { ended <- f.Serve(ctx, mux, tasks.WorkerOptions{Name: id}) }()
		_, err := f.Run(ctx, tasks.Task{ID: id, Handler: id})
		stop()
		if err := errors.Join(err, <-ended); err != nil {
			t.Fatal(err)
		}
		f.checkTask(t, id+"/1", set)
	})
}

// The name of the test is the engine.
func (f *optionFarm) testChildOfCell(t *testing.T) {
	eachSet(t, func(id string, set sampleSet) {
		var ofTask, needs, options string
		for _, s := range set {
			field := strings.Replace(fmt.Sprintf("%s: %#v, ", s.Name, s.value), "taskopts.UniqueKey", "farm.Unique", 1)
			if slices.Contains([]string{"CPUs", "Memory", "Resources", "Duration"}, s.Name) {
				needs += field
			} else if s.Name == "FailAfterLosses" {
				options += field
			} else {
				ofTask += field
			}
		}
		source := fmt.Sprintf("import (\"farm\"; \"time\")\nvar unused time.Time\nfarm.SubmitWithOptions(farm.Task{Source: \"1\", %s}, farm.Needs{%s}, farm.Options{%s})",
			ofTask, needs, options)
		succeeds(f.Run(t.Context(), tasks.Task{ID: id, Source: source, Engine: filepath.Base(t.Name())}))(t)
		f.checkTask(t, id+"/1", set)
	})
}

// "farm cron show" has all parts of the work that a schedule submits.
func (f *optionFarm) testWorkOfSchedule(t *testing.T) {
	succeeds(f.Schedule(t.Context(), tasks.Schedule{Name: "s", Spec: "@yearly", Task: tasks.Task{Source: optionProgram, Call: "F",
		Inputs: []json.RawMessage{[]byte("0")}, Args: map[string]string{"city": "Oslo"}, Files: map[string][]byte{"a.csv": {1}}}}))(t)
	if got, want := f.run(t, "cron", "show", "s"), "call       F\ninput      0\narg        city=Oslo\nfile       a.csv\n"; !strings.Contains(got, want) {
		t.Errorf("the text lacks %q:\n%s", want, got)
	}
	if got := f.run(t, "cron", "show", "-o", "{{.call}} {{.inputs}} {{.args.city}} {{.files}} {{.source}}", "s"); got != "F [0] Oslo [a.csv] "+optionProgram+"\n" {
		t.Errorf("the template prints %q", got)
	}
}
