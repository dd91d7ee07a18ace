package main

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// patience limits each wait of the test.
const patience = 2 * time.Minute

// clockVariable names a file with the offset of farm's wall clock. A process reads the variable at its start.
const clockVariable = "FARM_CLOCK"

// production is three secured nodes, with processes of the service.
type production struct {
	*world
	t        *testing.T
	dir      string
	nodes    *localfarm.Cluster
	admin    *tasks.Client
	gateway  string
	front    atomic.Value               // httpGateway of the newest process, which gets the webhooks
	doomed   atomic.Pointer[os.Process] // is killed during the next charge
	now      time.Time                  // of the nodes
	finished []string                   // months
}

func TestProduction(t *testing.T) {
	tier.Nightly(t)
	if os.Getenv(clockVariable) == "" { // clients check the dates of certificates, so this process needs the clock too
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestProduction$")
		cmd.Env = append(os.Environ(), clockVariable+"="+filepath.Join(t.TempDir(), "clock"))
		cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
		must(t, cmd.Run())
		return
	}
	p := startProduction(t)
	before, after := p.build("before", "Latest"), p.build("after", "")
	old := p.launch(before)
	for i, customer := range p.customers {
		must(t, p.post(fmt.Sprintf("/customers/%s/%d", customer, 100+i)))
	}

	// The only process dies between a charge and its answer. Then the leader dies while invoices wait.
	p.doomed.Store(old.Process)
	month := p.beginMonth()
	limit := time.AfterFunc(patience, func() { _ = old.Process.Kill() })
	_ = old.Wait() // it reports the signal
	if !limit.Stop() {
		t.Fatal("the service has charged nobody")
	}
	old = p.launch(before)
	p.awaitWaiting(month, inTime, double, flaky, late, missing)
	p.killLeader()
	p.finishMonth(month, func() {})

	// Both versions run side by side for a month, and the old one stops among the webhooks of the next.
	month = p.beginMonth()
	p.awaitWaiting(month, inTime, double, flaky, late, missing)
	p.launch(after)
	p.finishMonth(month, func() {})
	month = p.beginMonth()
	p.awaitWaiting(month, inTime, double, flaky, late, missing)
	p.finishMonth(month, func() {
		must(t, old.Process.Signal(syscall.SIGTERM))
		must(t, old.Wait())
	})

	for range 2 { // each customer pays in one of two months, which fills the new field
		month = p.beginMonth()
		p.awaitWaiting(month, inTime, double, flaky, late, missing)
		p.finishMonth(month, func() {})
	}
	p.compare(t, p.admin, p.finished)
}

func startProduction(t *testing.T) *production {
	p := &production{world: newWorld(24), t: t, dir: t.TempDir(), now: time.Now()}
	binary, err := localfarm.Build(p.dir)
	must(t, err)
	clock := clockVariable + "=" + os.Getenv(clockVariable)
	p.nodes, err = localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: t.TempDir(), Binary: binary, Env: []string{clock}})
	must(t, err)
	t.Cleanup(func() { must(t, p.nodes.Stop()) })
	p.admin, err = tasks.Options{Token: p.nodes.Token()}.Dial(t.Context(), p.nodes.Addrs()...)
	must(t, err)
	t.Cleanup(func() { must(t, p.admin.Close()) })

	guide, err := os.ReadFile("../../docs/handler-state.md")
	must(t, err)
	for _, line := range regexp.MustCompile(`(?m)^farm token create .*`).FindAllString(string(guide), -1) {
		cmd := p.command("sh", "-c", "./"+line)
		cmd.Env = append(cmd.Env, "FARM_TOKEN="+p.nodes.Token())
		must(t, cmd.Run())
	}

	p.webhook = func(x Payment) error { return p.post("/paid/" + x.Customer + "/" + x.Month) }
	server := httptest.NewServer(p.routes())
	t.Cleanup(server.Close)
	p.gateway = server.URL
	return p
}

// routes puts the world behind HTTP.
func (p *production) routes() http.Handler {
	web := http.NewServeMux()
	web.HandleFunc("POST /charges/{customer}/{month}/{cents}", func(w http.ResponseWriter, r *http.Request) {
		cents, _ := strconv.Atoi(r.PathValue("cents"))
		err := p.Charge(r.Context(), r.Header.Get("Idempotency-Key"), Payment{r.PathValue("customer"), r.PathValue("month")}, cents)
		if process := p.doomed.Swap(nil); process != nil {
			err = process.Kill()
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		}
	})
	web.HandleFunc("POST /mails/{to}/{subject}", func(_ http.ResponseWriter, r *http.Request) {
		p.once(r.Header.Get("Idempotency-Key"), r.PathValue("to"), r.PathValue("subject"))
	})
	return web
}

// post sends a request to the service.
func (p *production) post(path string) error {
	return p.front.Load().(httpGateway).post(p.t.Context(), "", path)
}

func (p *production) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = p.dir, p.t.Output()
	cmd.Env = append(os.Environ(), "FARM_ADDR="+strings.Join(p.nodes.Addrs(), ","))
	return cmd
}

// build compiles the service. If a field is given, it leaves out the lines that name it.
func (p *production) build(name, field string) string {
	binary, source := filepath.Join(p.dir, name), p.t.TempDir()
	args := []string{"build", "-o", binary}
	for _, file := range []string{"main.go", "billing.go", "gateway.go"} {
		b, err := os.ReadFile(file)
		must(p.t, err)
		if field != "" {
			b = regexp.MustCompile(".*"+field+".*").ReplaceAll(b, nil)
		}
		must(p.t, os.WriteFile(filepath.Join(source, file), b, 0o600))
		args = append(args, filepath.Join(source, file))
	}
	if out, err := exec.CommandContext(p.t.Context(), "go", args...).CombinedOutput(); err != nil {
		p.t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

// launch starts a process of the service, and sends it all further requests.
func (p *production) launch(binary string) *exec.Cmd {
	cmd := p.command(binary, "-listen", "127.0.0.1:0", "-gateway", p.gateway)
	out, err := cmd.StdoutPipe()
	must(p.t, err)
	must(p.t, cmd.Start())
	p.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	url, err := bufio.NewReader(out).ReadString('\n')
	must(p.t, err)
	p.front.Store(httpGateway(strings.TrimSpace(url)))
	return cmd
}

func (p *production) killLeader() {
	status, err := p.admin.Status(p.t.Context())
	must(p.t, err)
	i := slices.IndexFunc(p.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == status.Leader })
	must(p.t, p.nodes.Kill(i))
	must(p.t, p.nodes.Restart(p.t.Context(), i))
}

func (p *production) setClock(at time.Time) {
	p.now = at
	must(p.t, os.WriteFile(os.Getenv(clockVariable), []byte(time.Until(at).String()), 0o600))
}

func (p *production) beginMonth() string {
	at, month := nextMonth(p.now)
	p.setClock(at)
	return month
}

// finishMonth delivers the webhooks of a month, and lets the other invoices become overdue. It calls meanwhile right after
// the first webhooks.
func (p *production) finishMonth(month string, meanwhile func()) {
	p.deliver(p.t, month, inTime, double, double, flaky)
	meanwhile()
	p.awaitWaiting(month, late, missing)
	p.setClock(p.now.Add(timeToPay + time.Hour))
	p.awaitWaiting(month)
	p.deliver(p.t, month, late, double)
	p.awaitWaiting(month)
	p.finished = append(p.finished, month)
}

// awaitWaiting waits until the only unfinished tasks are the waiting invoices of the customers with some habits.
func (p *production) awaitWaiting(month string, of ...habit) {
	p.t.Helper()
	want := len(of) * len(p.customers) / int(habits)
	for end := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		list, err := p.admin.List(p.t.Context(), tasks.Filter{Limit: want + 1}) // it begins with the unfinished tasks
		must(p.t, err)
		list = slices.DeleteFunc(list, func(i *tasks.Info) bool { return i.State.Final() })
		busy := slices.IndexFunc(list, func(i *tasks.Info) bool { return !i.Blocked })
		if len(list) == want && busy < 0 {
			return
		}
		if time.Now().After(end) {
			for _, i := range list {
				p.t.Log(i.ID, i.Handler, i.State, i.Causes)
			}
			p.t.Fatalf("in %s, exactly %d invoices should wait", month, want)
		}
	}
}
