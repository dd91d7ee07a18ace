package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"sync"

	"farm/internal/credential"
	"farm/tasks"
)

// This file has two clients of the scenario "clients": one uses the Go library, and the other the
// HTTP API. The harness must be able to kill them, so it starts them as processes of the farm
// command. An environment variable passes the job, called its order, to such a process.
const (
	orderVariable = "FARM_CHAOS_ORDER" // JSON of a clientOrder
	webVariable   = "FARM_CHAOS_HTTP"  // HTTP address of a node; without it, the client uses the library
)

// clientOrder is a job, in the JSON of the HTTP API.
type clientOrder struct {
	ID            string `json:"id"`
	Source        string `json:"source"`
	Call          string `json:"call"`
	Inputs        []int  `json:"inputs"`
	Chunk         int    `json:"chunk"`
	FoldNamespace string `json:"fold_namespace,omitempty"`
	FoldCall      string `json:"fold_call,omitempty"`
}

// spawnOrder starts a process that carries out the job's order.
func (j *clientJob) spawnOrder(env ...string) error {
	order, err := json.Marshal(j.order())
	if err != nil {
		return err
	}
	return j.spawn(append(env, orderVariable+"="+string(order)))
}

// runOrder carries out an order and ends the process, if the harness has started it for that.
func runOrder() {
	text := os.Getenv(orderVariable)
	if text == "" {
		return
	}
	var o clientOrder
	err := json.Unmarshal([]byte(text), &o)
	if web := os.Getenv(webVariable); err == nil && web != "" {
		err = o.runOverHTTP("http://" + web + "/v1/jobs")
	} else if err == nil {
		err = o.runWithLibrary(context.Background())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// throughLibrary runs tasks.Map.
type throughLibrary struct{ namedJobs }

func (throughLibrary) start(_ context.Context, j *clientJob) error { return j.spawnOrder() }

func (o clientOrder) runWithLibrary(ctx context.Context) error {
	c, err := tasks.Options{Timeout: patience}.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	m := tasks.Map{ID: o.ID, Source: o.Source, Call: o.Call, Chunk: o.Chunk, FoldNamespace: o.FoldNamespace, FoldCall: o.FoldCall}
	for x, err := range c.Map(m, tasks.Values(o.Inputs)).ResultsWith(ctx, tasks.ResultOptions{}) {
		if err != nil {
			return err
		}
		fmt.Println(x.Position, string(x.Input), x.State, string(x.Value))
	}
	return nil
}

// throughHTTP sends the job to the first node.
type throughHTTP struct{ namedJobs }

// webAddress finds the HTTP address in the log of a node.
var webAddress = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(` http=(\S+)`)
})

func (throughHTTP) start(_ context.Context, j *clientJob) error {
	c := j.x.cluster
	log, err := os.ReadFile(c.logPath(c.members()[0]))
	starts := webAddress().FindAllSubmatch(log, -1)
	if len(starts) == 0 {
		return errors.Join(errors.New("the first node has no HTTP address"), err)
	}
	// Each start logs an address, and the last one is valid.
	return j.spawnOrder(webVariable + "=" + string(starts[len(starts)-1][1]))
}

// kill kills the client. Sometimes it also kills the node, which submits the inputs on behalf of
// the client.
func (throughHTTP) kill(ctx context.Context, j *clientJob, r *rand.Rand) error {
	// The node dies about once for each job.
	if err := j.killProcess(); err != nil || r.IntN(clientKills) > 0 {
		return err
	}
	c := j.x.cluster
	n := c.members()[0]
	starts := func() int {
		log, _ := os.ReadFile(c.logPath(n)) // the wait reports a missing log
		return len(webAddress().FindAll(log, -1))
	}
	before := starts()
	if _, err := j.x.killAndRestart(ctx, r, n); err != nil {
		return err
	}
	if err := j.x.waitUntil(ctx, "the node serves HTTP again", func() bool { return starts() > before }); err != nil {
		return err
	}
	return c.awaitHealthy(ctx)
}

func (o clientOrder) runOverHTTP(jobs string) error {
	var job struct{ State string }
	err := callHTTP(http.MethodPost, jobs, o, &job)
	for err == nil && (job.State == "open" || job.State == "running") {
		err = callHTTP(http.MethodGet, jobs+"/"+o.ID+"?wait=1m", nil, &job)
	}
	for cursor, more := "", true; err == nil && more; more = cursor != "" {
		var page struct {
			Results []struct {
				Position     int
				State        string
				Input, Value json.RawMessage
			}
			Next string
		}
		err = callHTTP(http.MethodGet, jobs+"/"+o.ID+"/results?cursor="+cursor, nil, &page)
		for _, x := range page.Results {
			fmt.Println(x.Position, string(x.Input), x.State, string(x.Value))
		}
		cursor = page.Next
	}
	return err
}

// callHTTP sends a request with the JSON of body, unless that is nil, and decodes the answer.
func callHTTP(method, url string, body, answer any) error {
	var sent bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&sent).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(context.Background(), method, url, &sent)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv(credential.TokenVariable))
	r, err := (&http.Client{Transport: &http.Transport{}}).Do(request) // without a proxy
	if err != nil {
		return err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode >= http.StatusBadRequest {
		return errors.Join(fmt.Errorf("%s %s: %s: %s", method, url, r.Status, text), err)
	}
	return json.Unmarshal(text, answer)
}
