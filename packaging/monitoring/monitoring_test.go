package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// The steps share one farm, and each leaves its faults for the next one.
func TestWithPrometheus(t *testing.T) {
	tier.Nightly(t)
	f := startWatched(t)
	f.awaitAlert("FarmBackupOld", "")
	f.run("", "farm", "backup", "farm.backup")
	// An overloaded machine can really have a slow disk and elections.
	f.await(`min(count_over_time(farm_node_info[1m])) > 1 unless on () ALERTS{alertname!~"FarmSlowDisk|FarmFrequentElections"}`)
	f.failTasks()
	f.stopWork()
	f.await(f.block("promql") + " > 0")
	f.checkDashboard()
	f.checkMetrics()
	f.loseData()
	f.failDisks()
	f.repeatElections()
	f.failNodes()
	f.checkLogs()
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(f.read("alerts.yml"), -1) {
		if !f.fired[m[1]] || !strings.Contains(f.read(metricsPage), "| `"+m[1]+"` |") {
			t.Errorf("%s needs a fault in this test and a row in %s", m[1], metricsPage)
		}
	}
	if log := f.read(f.path("prometheus.log")); strings.Contains(log, "template failed") {
		t.Errorf("an annotation is wrong:\n%s", log)
	}
}

func (f *watchedFarm) failTasks() {
	f.must(f.client.PauseQueue(f.Context(), "paused"))
	f.submit(tasks.Task{Source: "1", Queue: "paused"})
	f.submit(tasks.Task{Handler: "missing", Queue: "images"})
	f.submit(tasks.Task{ID: "broken", Namespace: "sales", Source: `panic("no")`})
	f.awaitAlert("FarmTasksParked", `queue="default"`)
	f.awaitAlert("FarmQueueStuck", `queue="images"`)
	if f.finds(`ALERTS{queue="paused"}`) {
		f.Error("a paused queue has an alert")
	}
}

func (f *watchedFarm) stopWork() {
	f.submit(tasks.Task{Source: `panic("no")`, Queue: "mail", Retries: 1, Backoff: time.Hour})
	f.run("FARM_TOKEN=$(farm token create --role run --expires 1d ann) farm cron add -c 1 invoices @yearly", "sh", "-e")
	f.awaitAlert("FarmWorkStopped", `kind="stuck"`)
	f.awaitAlert("FarmTasksRetrying", "")
	f.awaitAlert("FarmTokenExpiring", "")
	f.run("", "farm", "token", "remove", "ann")
	f.awaitAlert("FarmWorkStopped", `kind="schedule"`)
	f.await(`count(increase(farm_failures_total{cause="panic", queue=~"default|mail"}[15m]) > 0) == 2`) // each had only one
}

func (f *watchedFarm) loseData() {
	ns, text := f.client.Namespace("texts"), strings.Repeat("word ", 400_000)
	f.must(ns.Set(f.Context(), "x", text))
	f.until("the loss of all copies", func() bool { // a copy can still be on its way
		files, err := filepath.Glob(f.path("data/*/chunks/[0-9a-f]*"))
		f.must(err)
		for _, file := range files {
			f.must(os.RemoveAll(file))
		}
		return errors.Is(ns.Get(f.Context(), "x", new(string)), tasks.ErrDataLost)
	})
	f.awaitAlert("FarmDataLost", "")
	f.must(ns.Set(f.Context(), "x", text))
	f.await(`farm_lost_chunks == 0`)
}

func (f *watchedFarm) failDisks() {
	slow := f.write("slow", "")
	labels := fmt.Sprintf("instance=%q", f.cluster.HTTPAddrs()[0])
	f.until("enough slow writes", func() bool {
		f.must(f.client.PauseQueue(f.Context(), "paused"))
		return f.finds(`ALERTS{alertname="FarmSlowDisk", ` + labels + "}")
	})
	f.awaitAlert("FarmSlowDisk", labels)
	f.must(os.Rename(slow, f.path("full")))
	f.awaitAlert("FarmDiskLow", fmt.Sprintf("instance=%q", f.cluster.HTTPAddrs()[1]))
	f.awaitAlert("FarmRefusingWork", "")
	f.must(os.Remove(f.path("full")))
	f.await(`farm_refusing_work == 0 unless on () ALERTS{alertname=~"FarmDiskLow|FarmRefusingWork"}`)
}

func (f *watchedFarm) repeatElections() {
	for n := range 4 {
		i := f.leader()
		f.must(f.cluster.Terminate(i))
		f.must(f.cluster.Restart(f.Context(), i))
		f.await(fmt.Sprintf("max(changes(farm_raft_term[15m])) > %d", n))
	}
	f.awaitAlert("FarmFrequentElections", "")
}

func (f *watchedFarm) failNodes() {
	for i := range 3 { // one for each node
		id := fmt.Sprint("long-", i)
		f.submit(tasks.Task{ID: id, Source: "import \"time\"\ntime.Sleep(time.Hour)"})
	}
	f.await(`sum(min_over_time(farm_child_processes{state="busy"}[1s])) == 3 and count(farm_raft_member_lag_entries) == 3`)
	victim := (f.leader() + 1) % 3
	member := fmt.Sprintf(`member="n%d"`, victim+1)
	f.must(f.cluster.Kill(victim))
	for i := range 1001 { // each is one entry
		f.must(f.client.PauseQueue(f.Context(), fmt.Sprint("q", i%850)))
	}
	f.awaitAlert("FarmLimitNear", `limit="queues"`)
	f.awaitAlert("FarmNodeDown", fmt.Sprintf("instance=%q", f.cluster.HTTPAddrs()[victim]))
	f.awaitAlert("FarmMemberUnreachable", member)
	f.awaitAlert("FarmMemberBehind", member)
	f.awaitAlert("FarmNodeProblem", "")
	f.awaitAlert("FarmAttemptsLost", "")
	leader := f.leader()
	f.must(f.cluster.Kill(leader))
	f.awaitAlert("FarmNoLeader", "")
	f.must(f.cluster.Kill(3 - leader - victim)) // a stop would wait for its cell
	// The alert must stay when no node is left to report.
	f.await(`ALERTS{alertname="FarmNoLeader"} and on () count(ALERTS{alertname="FarmNodeDown"} offset 500ms) == 3`)
}

// checkDashboard checks that each query of the dashboard finds data.
func (f *watchedFarm) checkDashboard() {
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
	}
	f.must(json.Unmarshal([]byte(f.read("grafana.json")), &dashboard))
	variables := strings.NewReplacer("$job", "farm", "$queue", ".*", "$__rate_interval", "15m")
	for _, p := range dashboard.Panels {
		if len(p.Targets) == 0 && p.Type != "row" {
			f.Errorf("the panel %q has no query", p.Title)
		}
		for _, target := range p.Targets {
			f.await("(" + variables.Replace(target.Expr) + ") >= 0") // excludes NaN
		}
	}
	// The menus must also offer a queue in which no task has started.
	choices := map[string]string{"job": "farm", "queue": "images"}
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			f.await(regexp.MustCompile(`label_values\((.*), (\w+)\)`).ReplaceAllString(variables.Replace(v.Query),
				`$1 and on ($2) label_replace(vector(1), "$2", "`+choices[v.Name]+`", "", "")`))
		}
	}
}

// checkMetrics compares the metrics with the tables of metricsPage, and gives them to promtool.
func (f *watchedFarm) checkMetrics() {
	documented := f.read(metricsPage)
	rows := regexp.MustCompile("(?m)^\\| `(farm_\\w+)` \\| (\\w+) \\| ?([^|]*) \\|").FindAllStringSubmatch(documented, -1)
	var all string
	f.until("the metrics of a leader with a worker that is set aside", func() bool {
		// The first worker gets each first attempt. The CPU makes these cells a work of their own.
		_, err := f.client.Run(f.Context(), tasks.Task{Source: `import "farm"; if farm.Attempt() == 1 { panic("not here") }`, Retries: 1, Backoff: time.Millisecond, CPUs: 1})
		f.must(err)
		for _, addr := range f.cluster.HTTPAddrs() {
			text := f.scrape(addr)
			f.run(text, "promtool", "check", "metrics")
			all += text
		}
		return strings.Contains(all, "farm_raft_member_up") && strings.Contains(all, "farm_worker_set_aside")
	})
	for _, row := range rows {
		name, kind, labels := row[1], row[2], row[3]
		if labels != "" {
			labels = `\{` + strings.ReplaceAll(labels, ", ", `="[^"]*",`) + `="[^"]*"\}`
		}
		if !strings.Contains(all, "# TYPE "+name+" "+kind) || !regexp.MustCompile("\n"+name+"(_count)?"+labels+" ").MatchString(all) {
			f.Errorf("no node has the metric %s", row[0])
		}
	}
	for _, m := range regexp.MustCompile(`# TYPE (farm_\w+)|limit="(\w+)"`).FindAllStringSubmatch(all, -1) {
		if !strings.Contains(documented, " `"+m[1]+m[2]+"`") {
			f.Errorf("%s lacks %s", metricsPage, m[0])
		}
	}
}

func (f *watchedFarm) scrape(addr string) string {
	q, err := http.NewRequestWithContext(f.Context(), http.MethodGet, "http://"+addr+"/metrics", nil)
	f.must(err)
	q.Header.Set("Authorization", "Bearer "+f.cluster.Token())
	r, err := http.DefaultClient.Do(q)
	f.must(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	f.must(err)
	return string(text)
}

// checkLogs checks that all faults have left lines of JSON without repeated keys.
func (f *watchedFarm) checkLogs() {
	all := f.read(f.cluster.LogPath(0)) + f.read(f.cluster.LogPath(1)) + f.read(f.cluster.LogPath(2))
	for line := range strings.Lines(all) {
		if strings.HasPrefix(line, "ready ") || strings.HasPrefix(line, "failpoint ") {
			continue
		}
		for _, key := range []string{`"time":`, `"level":`, `"msg":`, `"node":`} {
			if !json.Valid([]byte(line)) || strings.Count(line, key) != 1 {
				f.Fatalf("the line is not JSON with one %s %s", key, line)
			}
		}
	}
	for _, want := range []string{`"msg":"raft: `, `"msg":"attempt lost"`, `"problem":"schedule invoices submits nothing`, `"task":"broken","namespace":"sales"`} {
		if !strings.Contains(all, want) {
			f.Errorf("the logs lack %s", want)
		}
	}
}
