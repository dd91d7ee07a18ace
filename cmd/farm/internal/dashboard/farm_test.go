package dashboard

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

var (
	finishedTasks = flag.Int("finished", 200, "number of finished tasks in the farm of the tests")
	waitingTasks  = flag.Int("waiting", 120, "number of waiting tasks in that farm; more than 100")
)

// patience limits each wait of a test.
const patience = 2 * time.Minute

// atExit has the functions that stop everything that tests share.
var atExit []func()

func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		speedup = 5
	}
	m.Run()
	for _, stop := range slices.Backward(atExit) {
		stop()
	}
}

// check fails a test after an error.
func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is check for a call with a result: must(f())(t).
func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return value
	}
}

func eventually(done func() bool) bool {
	for end := time.Now().Add(patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// sampleFarm is three real nodes with a worker, tasks of each kind, and a dashboard.
type sampleFarm struct {
	*tasks.Client
	nodes  *localfarm.Cluster
	binary string
	pages  *Server
	home   string      // address of the overview
	lines  chan string // output for the handler "export"
}

var shared *sampleFarm

// sharedFarm returns the farm of all tests, which therefore do not run in parallel.
func sharedFarm(t testing.TB) *sampleFarm {
	if shared != nil {
		return shared
	}
	dir := must(os.MkdirTemp("", "farm-dashboard-"))(t)
	atExit = append(atExit, func() { os.RemoveAll(dir) })
	check(t, os.Setenv("FARM_CONFIG_DIR", dir))
	ctx, cancel := context.WithCancel(context.Background())
	atExit = append(atExit, cancel)
	f := &sampleFarm{binary: must(localfarm.Build(dir))(t), lines: make(chan string, 1)}
	f.nodes = must(localfarm.Start(ctx, localfarm.ClusterOptions{
		Dir: filepath.Join(dir, "data"), Binary: f.binary, Args: []string{"--slots", "2"},
	}))(t)
	atExit = append(atExit, func() { f.nodes.Stop() })
	f.Client = must(tasks.Options{Token: f.nodes.Token(), Timeout: patience}.Dial(ctx, f.nodes.Addrs()...))(t)
	web := httptest.NewUnstartedServer(nil)
	f.pages = New(ctx, Setup{URL: &url.URL{Scheme: "http", Host: web.Listener.Addr().String(), Path: "farm"}, Nodes: f.nodes.Addrs()})
	f.home, web.Config.Handler = f.pages.publicURL.String(), f.pages
	web.Start()
	atExit = append(atExit, web.Close, cancel, func() { f.Close() })
	go f.Serve(ctx, f.handlers(), tasks.WorkerOptions{Name: "app-1", Slots: 8})
	f.addTasks(t)
	f.addCells(t)
	f.addFolds(t)
	shared = f
	return f
}

func (f *sampleFarm) handlers() *tasks.Mux {
	mux := tasks.NewMux()
	tasks.Declare[int, int]("resize", tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) { return n, nil })
	tasks.Declare[string, struct{}]("send", tasks.Task{}).Handle(mux, func(ctx context.Context, problem string) (struct{}, error) {
		tasks.FromContext(ctx).Log("connecting to the mail server\n%s", problem)
		return struct{}{}, errors.New(problem)
	})
	tasks.Declare[int, struct{}]("export", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
		for {
			select {
			case line := <-f.lines:
				tasks.FromContext(ctx).Log("%s", line)
			case <-ctx.Done():
				return struct{}{}, ctx.Err()
			}
		}
	})
	return mux
}

// fail makes n tasks fail with a message. It polls, so that they stay unheard.
func (f *sampleFarm) fail(t testing.TB, n int, message string, options tasks.Task) {
	t.Helper()
	list := slices.Repeat([]tasks.Task{tasks.Declare[string, struct{}]("send", tasks.Task{}).With(options).Task(message)}, n)
	for i := range list {
		if options.ID != "" {
			list[i].ID = fmt.Sprint(options.ID, "-", i)
		}
	}
	for _, task := range must(f.Client.SubmitMany(t.Context(), list))(t) {
		for !must(task.Get(t.Context()))(t).State.Final() {
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// submit submits n calls of a handler, and waits for their ends if wait is set.
func (f *sampleFarm) submit(t testing.TB, n int, handler, queue string, wait bool) {
	task := tasks.Declare[int, any](handler, tasks.Task{Queue: queue}).Task(0)
	for batch := range slices.Chunk(slices.Repeat([]tasks.Task{task}, n), 5000) {
		list := must(f.Client.SubmitMany(t.Context(), batch))(t)
		if wait {
			must(list[len(list)-1].Wait(t.Context()))(t)
		}
	}
}

func (f *sampleFarm) addTasks(t testing.TB) {
	f.submit(t, *finishedTasks, "resize", "images", true)
	f.submit(t, *waitingTasks, "transcode", "video", false)
	f.fail(t, 12, "mail server: connection refused", tasks.Task{
		ID: "invoice", Queue: "mail", Key: "acme", Retries: 1, Backoff: -1,
	})
	must(f.SetQueue(t.Context(), "mail", tasks.QueueChange{Concurrency: new(4)}))(t)
	must(f.Submit(t.Context(), tasks.Task{ID: "reminder", Source: "1", Queue: "mail", Delay: 24 * time.Hour, Labels: map[string]string{"zone": "eu"}}))(t)
	must(f.Schedule(t.Context(), tasks.Schedule{Name: "report", Spec: "30 2 29 2 *", Zone: "Europe/Berlin", Task: tasks.Task{Source: "6 * 7"}}))(t)
}

// sweepSource has a slow input, 17, and one that fails, 40.
const sweepSource = `import ("math"; "time")
type Reading struct{ Height, Energy float64 }
func Simulate(n int) Reading {
	time.Sleep(time.Duration(40+n*37%90) * time.Millisecond)
	if n == 17 { time.Sleep(time.Second) }
	if n == 40 { panic("the solver does not converge") }
	return Reading{math.Round(100*math.Sin(float64(n)/5)), float64(n*n)}
}`

var sampleCells = []string{
	`type Sale struct{ City string; Units int; Price float64 }
sales := []Sale{{"Lisbon", 120, 9.5}, {"Oslo", 84, 12}}`,
	`import ("image"; "image/color"; "math")
demand := make([]float64, 240)
heat := image.NewRGBA(image.Rect(0, 0, 240, 48))
for x := range demand {
	demand[x] = math.Round(150 + 70*math.Sin(float64(x)/15))
	c := color.RGBA{40, uint8(demand[x]), 160, 255}
	for y := range 48 { heat.Set(x, y, c) }
}`,
	`sales[0].Units * discount`,
}

func (f *sampleFarm) addCells(t testing.TB) {
	for i, source := range sampleCells {
		_, err := f.Run(t.Context(), tasks.Task{ID: fmt.Sprint("cell", i), Namespace: "shop", Source: source})
		if (err != nil) != (i == len(sampleCells)-1) {
			t.Fatalf("cell %d: %v", i, err)
		}
	}
	inputs := make([]int, 60)
	for i := range inputs {
		inputs[i] = i
	}
	must(f.Map(tasks.Map{ID: "sweep", Source: sweepSource, Call: "Simulate", Chunk: 1}, tasks.Values(inputs)).Submit(t.Context()))(t)
	must(f.JobHandle("sweep").Wait(t.Context()))(t)
}

// addFolds adds a job that succeeds, one that a failure stops, and one whose fold fails.
func (f *sampleFarm) addFolds(t testing.TB) {
	const source = `var total int
func Price(n int) int { return 12_000_000 / n }
func Add(n int) int { if n < 0 { panic("negative") }; total += n; return total }`
	for id, inputs := range map[string][]int{"prices": {1, 2, 3}, "stopped-prices": {1, 0, 3}, "unfolded-prices": {1, -2, 3}} {
		m := tasks.Map{ID: id, Source: source, Call: "Price", FoldNamespace: id, FoldCall: "Add", StopAfter: 1, Chunk: 3}
		must(f.Map(m, tasks.Values(inputs)).Submit(t.Context()))(t)
		must(f.JobHandle(id).Wait(t.Context()))(t)
	}
}

// samplePages lists pages of the sample farm, each with a text that it must have.
var samplePages = []struct{ name, path, text string }{
	{"overview", "", "connection refused"},
	{"tasks", "tasks", "transcode"},
	{"failed", "tasks?state=failed&queue=mail", "12 tasks"},
	{"confirm", "confirm?verb=retry&state=failed&queue=mail", "Retry 12 failed tasks?"},
	{"task", "task?id=invoice-3", "Attempt 2: failed"},
	{"jobs", "jobs", "59 of 60 inputs"},
	{"job", "job?id=sweep", "does not converge"},
	{"fold", "job?id=prices", "22000000"},
	{"stopped", "job?id=stopped-prices", "Incomplete total"},
	{"namespaces", "namespaces", "shop"},
	{"namespace", "namespace?name=shop", "undefined: discount"},
	{"variable", "variable?ns=shop&name=demand", "1 to 50 of 240"},
	{"stream", "stream?job=sweep", "Slowest attempts"},
	{"queues", "queues", "4 at a time"},
	{"queue", "queue?name=mail", "Save limits"},
	{"schedules", "schedules", "Europe/Berlin"},
	{"nodes", "nodes", "app-1"},
}
