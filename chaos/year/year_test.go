package year

import (
	"slices"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

const (
	year          = 365 * 24 * time.Hour
	stepsPerTenth = 300
	ordersPerStep = 4
	customers     = 20 // so few that the histories of their namespaces are full after a tenth
	orderSteps    = 20 // steps for which an order has a namespace
	outageSteps   = 10 // steps for which the carrier is down; each is a failed attempt of each parcel
	// A leader keeps the replaced values of namespaces for up to a minute, and no event marks their
	// end. A pause before each measurement keeps them from hiding a leak.
	settling = time.Minute
)

var (
	usualIncident = incident{parcels: 100, reports: 5}
	// Its reports exceed what the log keeps, so the node that is away needs a snapshot.
	worstIncident = incident{parcels: 5000, reports: 600}
)

// TestYear lives through ten parts of a year, and compares the nodes after the first with those
// after the last. The first has the worst incident, which fills the buffers of the nodes, so that
// later growth is a leak. After it no node restarts, because that would hide a leak.
func TestYear(t *testing.T) {
	tier.Nightly(t)
	seeds.TakeTurns(t, 2, 3)
	r := startRun(t)
	r.liveTenth(r.liveWorstIncident)
	time.Sleep(settling)
	limits := map[int]usage{}
	for node, u := range r.awaitUsage("after a tenth", sameLimits(calmLimits)) {
		limits[node] = u.withMargins()
	}
	early := r.recordBytes()

	for range 9 {
		r.liveTenth(r.liveUsualIncident)
	}
	time.Sleep(settling)
	r.awaitUsage("after the year", limits)
	late := r.recordBytes()
	t.Logf("without the audit log, the records have %d KiB after a tenth, and %d KiB after the year", early>>10, late>>10)
	if late > early+early*recordsMarginPercent/100 {
		t.Errorf("the records have grown by more than %d%%", recordsMarginPercent)
	}
	r.awaitEqualNodes()
}

// run drives the shop through the year.
type run struct {
	*farm
	shop     *shop
	model    *model
	step     int    // number of the present step; the first is 1
	nextPoll string // ID of the task
}

func startRun(t *testing.T) *run {
	r := &run{farm: startFarm(t, nodeMemory, "--no-work")}
	r.model = newModel(customers)
	r.shop = &shop{calendar: calendar{start: time.Now(), step: year / (10 * stepsPerTenth)}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the test has come to step %d", r.step)
		}
	})
	r.serve(r.shop.mux(), 64)
	r.startPoller()
	return r
}

// startPoller submits the first poll. Its token expires after 90 days, which must not end the
// series.
func (r *run) startPoller() {
	token, _, err := r.CreateToken(r.life, tasks.TokenOptions{Name: "tracker", Role: tasks.RoleRun})
	r.must(err)
	client, err := tasks.Options{Token: token, Timeout: patience}.Dial(r.life, r.nodes.Addrs()...)
	r.must(err)
	defer client.Close()
	first, err := poll.With(tasks.Task{Delay: r.shop.calendar.delayOf(1)}).Submit(r.life, client, none{})
	r.must(err)
	r.nextPoll = first.ID
}

// liveTenth lives through a tenth of the year. Its incidents end in the first half, so that farm
// has forgotten their tasks at its end.
func (r *run) liveTenth(liveIncident func() (checked []string)) {
	first := r.step
	r.pauseAudits()
	troubled := liveIncident()
	r.liveUntil(first + stepsPerTenth/2)
	r.compare()
	r.resumeAudits()
	r.liveUntil(first + stepsPerTenth)
	r.compare()
	r.checkForgotten(troubled)
	r.checkNoProblems()
	took := time.Since(r.shop.calendar.start).Round(time.Second)
	r.t.Logf("after %v: %d polls, %d orders, %d tasks", took, r.model.tracker.Polls, r.model.orders, r.model.succeeded)
}

func (r *run) liveUntil(step int) {
	for r.step < step {
		r.liveStep()
	}
}

// liveStep moves the clocks to the next step, places its orders, and waits for them and for the
// poller.
func (r *run) liveStep() {
	r.stall.Reset(patience)
	r.step++
	r.must(r.shop.calendar.enter(r.step))
	var list []tasks.Task
	for _, o := range r.model.step(r.step, ordersPerStep) {
		once := tasks.Unique{Key: orderNamespace(o.Number), For: 24 * time.Hour}
		list = append(list, place.With(tasks.Task{Unique: once}).Task(o))
	}
	for _, id := range r.submit(list) {
		_, err := place.Result(r.life, r.Client, id)
		r.must(err)
	}
	var err error
	r.nextPoll, err = poll.Result(r.life, r.Client, r.nextPoll)
	r.must(err)
}

// compare compares the namespaces and the numbers of finished tasks with the model.
func (r *run) compare() {
	r.awaitIdle(tasks.DefaultQueue)
	want := []string{trackerNamespace}
	checkVar(r, trackerNamespace, trackerVar, r.model.tracker)
	for customer, l := range r.model.ledgers {
		if l != (ledger{}) {
			want = append(want, customerNamespace(customer))
			checkVar(r, customerNamespace(customer), ledgerVar, l)
		}
	}
	for _, o := range r.model.openOrders() {
		want = append(want, orderNamespace(o.Number))
		checkVar(r, orderNamespace(o.Number), orderVar, o)
	}
	slices.Sort(want)
	if got := r.namespaceNames(); !slices.Equal(got, want) {
		r.t.Fatalf("the namespaces are %v, want %v", got, want)
	}
	counts := r.status().Tasks
	if counts.Succeeded != uint64(r.model.succeeded) {
		r.t.Fatalf("%d tasks have succeeded, want %d", counts.Succeeded, r.model.succeeded)
	}
	if counts.Failed+counts.Cancelled > 0 {
		r.t.Fatalf("%d tasks have failed, and %d were cancelled", counts.Failed, counts.Cancelled)
	}
}

func checkVar[T comparable](r *run, namespace string, v tasks.Var[T], want T) {
	r.t.Helper()
	got, err := v.Get(r.life, r.Namespace(namespace))
	r.must(err)
	if got != want {
		r.t.Fatalf("%s in %s is %+v, want %+v", v.Name(), namespace, got, want)
	}
}

func (r *run) namespaceNames() (names []string) {
	list, err := r.Namespaces(r.life, "")
	r.must(err)
	for _, n := range list {
		names = append(names, n.Name)
	}
	return names
}
