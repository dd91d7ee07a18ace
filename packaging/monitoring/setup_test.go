package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"farm/internal/base/process"
	"farm/localfarm"
	"farm/tasks"
)

const (
	page        = "../../docs/monitoring.md"
	metricsPage = "../../docs/reference/metrics.md"
)

// watchedFarm is a secured farm of three processes, and a Prometheus that scrapes it.
type watchedFarm struct {
	*testing.T
	dir        string
	cluster    *localfarm.Cluster
	client     *tasks.Client
	prometheus string          // address
	fired      map[string]bool // names of alerts
}

func startWatched(t *testing.T) *watchedFarm {
	for _, tool := range []string{"prometheus", "promtool"} {
		if _, err := exec.LookPath(tool); err != nil && os.Getenv("FARM_TEST_TOOLS") == "required" {
			t.Fatal(err)
		} else if err != nil {
			t.Skip(err)
		}
	}
	f := &watchedFarm{T: t, dir: t.TempDir(), fired: map[string]bool{}}
	t.Setenv("FARM_CONFIG_DIR", f.path("config"))
	binary, err := localfarm.Build(f.dir)
	f.must(err)
	// The files slow and full switch the faults of the disks on.
	slow := f.write("slow-farm", fmt.Sprintf("#!/bin/sh\nFARM_CRASH='log.after-write:1:slow:%s' exec '%s' \"$@\"\n", f.path("slow"), binary))
	f.cluster, err = localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: f.path("data"), Binary: binary, Binaries: []string{slow},
		Args: []string{"--slots", "1", "--log-format", "json"}, Env: []string{"FARM_CRASH=disk.free:1:full:" + f.path("full")}})
	f.must(err)
	t.Cleanup(func() { f.must(f.cluster.Stop()) })
	f.client, err = tasks.Dial(t.Context(), f.cluster.Addrs()...)
	f.must(err)
	t.Cleanup(func() { f.client.Close() })
	t.Setenv("FARM_ADDR", strings.Join(f.cluster.Addrs(), ","))
	t.Setenv("PATH", f.dir+":"+os.Getenv("PATH"))
	commands := regexp.MustCompile(`(?m)^farm .*`).FindAllString(f.block("sh shown"), -1) // the others install files
	f.run(strings.Join(commands, "\n"), "sh", "-e")
	f.startPrometheus()
	return f
}

// startPrometheus uses the documented configuration. It changes only the waits of the rules.
func (f *watchedFarm) startPrometheus() {
	rules := f.read("alerts.yml")
	config := regexp.MustCompile(`targets: .*`).ReplaceAllString(f.block("yaml"), "targets: ["+strings.Join(f.cluster.HTTPAddrs(), ", ")+"]")
	f.write("prometheus.yml", regexp.MustCompile(`global: .*`).ReplaceAllString(config, "global: {scrape_interval: 500ms, evaluation_interval: 100ms}"))
	f.write("alerts.yml", rules)
	f.run("", "promtool", "check", "config", "--lint-fatal", "prometheus.yml")
	f.write("alerts.yml", regexp.MustCompile(`for: \w+`).ReplaceAllString(strings.Replace(rules, "> 600", "> 1", 1), "for: 0s"))

	log, err := os.Create(f.path("prometheus.log"))
	f.must(err)
	defer log.Close()
	cmd := exec.CommandContext(f.Context(), "prometheus", "--config.file", f.path("prometheus.yml"), "--storage.tsdb.path", f.path("tsdb"), "--web.listen-address", "127.0.0.1:0")
	cmd.Stderr, cmd.SysProcAttr = log, process.ChildAttr()
	f.must(cmd.Start())
	f.Cleanup(func() { _ = cmd.Wait() })
	listening := regexp.MustCompile(`"Listening on".* address=(\S+)\n`)
	f.until("Prometheus starts", func() bool {
		text := f.read(log.Name())
		return strings.Contains(text, "Server is ready") && listening.MatchString(text)
	})
	f.prometheus = listening.FindStringSubmatch(f.read(log.Name()))[1]
	f.await("sum(up) == 3")
}

func (f *watchedFarm) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *watchedFarm) path(name string) string { return filepath.Join(f.dir, name) }

func (f *watchedFarm) read(path string) string {
	b, err := os.ReadFile(path)
	f.must(err)
	return string(b)
}

func (f *watchedFarm) write(name, text string) (path string) {
	f.must(os.WriteFile(f.path(name), []byte(text), 0o700))
	return f.path(name)
}

// block returns the first block of code in a language in the steps for Prometheus.
func (f *watchedFarm) block(language string) string {
	_, steps, _ := strings.Cut(f.read(page), "## Graph the queue\n")
	_, rest, _ := strings.Cut(steps, "```"+language+"\n")
	code, _, _ := strings.Cut(rest, "```")
	return code
}

func (f *watchedFarm) run(input, program string, args ...string) {
	f.Helper()
	cmd := exec.CommandContext(f.Context(), program, args...)
	cmd.Dir, cmd.Stdin = f.dir, strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		f.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

func (f *watchedFarm) until(what string, ok func() bool) {
	f.Helper()
	for end := time.Now().Add(90 * time.Second); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			f.Fatalf("not in time: %s", what)
		}
	}
}

// finds reports whether a query has a result.
func (f *watchedFarm) finds(query string) bool {
	f.Helper()
	r, err := http.PostForm("http://"+f.prometheus+"/api/v1/query", url.Values{"query": {query}})
	f.must(err)
	defer r.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []any }
	}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || answer.Error != "" {
		f.Fatalf("%s: %v %s", query, err, answer.Error)
	}
	return len(answer.Data.Result) > 0
}

func (f *watchedFarm) await(query string) {
	f.Helper()
	f.until(query, func() bool { return f.finds(query) })
}

func (f *watchedFarm) awaitAlert(name, labels string) {
	f.Helper()
	f.await(fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing", %s}`, name, labels))
	f.fired[name] = true
}

// leader returns the number of the node that leads.
func (f *watchedFarm) leader() (i int) {
	f.until("a leader", func() bool {
		s, err := f.client.Status(f.Context())
		if err == nil {
			_, err = fmt.Sscanf(s.Leader, "n%d", &i)
		}
		return err == nil
	})
	return i - 1
}

func (f *watchedFarm) submit(t tasks.Task) {
	f.Helper()
	_, err := f.client.Submit(f.Context(), t)
	f.must(err)
}
