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
// command. An environment variable passes the job to such a process.

const (
	requestVariable     = "FARM_CHAOS_ORDER" // JSON of a jobRequest
	httpAddressVariable = "FARM_CHAOS_HTTP"  // HTTP address of a node; without it, the client uses the library
)

// jobRequest is a job, in the JSON of the HTTP API.
type jobRequest struct {
	ID            string `json:"id"`
	Source        string `json:"source"`
	Call          string `json:"call"`
	Inputs        []int  `json:"inputs"`
	Chunk         int    `json:"chunk"`
	FoldNamespace string `json:"fold_namespace,omitempty"`
	FoldCall      string `json:"fold_call,omitempty"`
}

// spawnWithRequest starts a process that runs the job through runRequestedJob.
func (j *clientJob) spawnWithRequest(env ...string) error {
	request, err := json.Marshal(j.request())
	if err != nil {
		return err
	}
	return j.spawn(append(env, requestVariable+"="+string(request)))
}

// runRequestedJob runs the job in requestVariable, and ends the process. It does nothing if that
// variable is not set.
func runRequestedJob() {
	text := os.Getenv(requestVariable)
	if text == "" {
		return
	}
	var request jobRequest
	err := json.Unmarshal([]byte(text), &request)
	if err == nil {
		err = request.run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// run runs the job, and prints its results.
func (r jobRequest) run() error {
	if address := os.Getenv(httpAddressVariable); address != "" {
		return r.runOverHTTP("http://" + address + "/v1/jobs")
	}
	return r.runWithLibrary(context.Background())
}

// libraryClient runs tasks.Map.
type libraryClient struct{ clientWithJobID }

func (libraryClient) start(_ context.Context, j *clientJob) error { return j.spawnWithRequest() }

func (r jobRequest) runWithLibrary(ctx context.Context) error {
	client, err := tasks.Options{Timeout: callTimeout}.Connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	m := tasks.Map{ID: r.ID, Source: r.Source, Call: r.Call, Chunk: r.Chunk, FoldNamespace: r.FoldNamespace, FoldCall: r.FoldCall}
	for result, err := range client.Map(m, tasks.Values(r.Inputs)).ResultsWith(ctx, tasks.ResultOptions{}) {
		if err != nil {
			return err
		}
		fmt.Println(result.Position, string(result.Input), result.State, string(result.Value))
	}
	return nil
}

// httpClient sends the job to the first node.
type httpClient struct{ clientWithJobID }

// httpAddressPattern finds the HTTP address in the log of a node.
var httpAddressPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(` http=(\S+)`)
})

func (httpClient) start(_ context.Context, j *clientJob) error {
	c := j.harness.cluster
	log, err := os.ReadFile(c.logPath(c.members()[0]))
	starts := httpAddressPattern().FindAllSubmatch(log, -1)
	if len(starts) == 0 {
		return errors.Join(errors.New("the first node has no HTTP address"), err)
	}
	// Each start logs an address, and the last one is valid.
	lastStart := starts[len(starts)-1]
	return j.spawnWithRequest(httpAddressVariable + "=" + string(lastStart[1]))
}

// kill kills the client. Sometimes it also kills the node, which submits the inputs on behalf of
// the client.
func (httpClient) kill(ctx context.Context, j *clientJob, r *rand.Rand) error {
	if err := j.killProcess(); err != nil {
		return err
	}
	if r.IntN(clientKills) > 0 { // the node dies about once for each job
		return nil
	}
	c := j.harness.cluster
	n := c.members()[0]
	starts := func() int {
		log, _ := os.ReadFile(c.logPath(n)) // the wait reports a missing log
		return len(httpAddressPattern().FindAll(log, -1))
	}
	before := starts()
	if _, err := j.harness.killAndRestart(ctx, r, n); err != nil {
		return err
	}
	if err := j.harness.waitUntil(ctx, "the node serves HTTP again", func() bool { return starts() > before }); err != nil {
		return err
	}
	return c.awaitHealthy(ctx)
}

// runOverHTTP submits the job, waits for its end, and prints its results page by page.
func (r jobRequest) runOverHTTP(jobsURL string) error {
	var job struct{ State string }
	if err := callHTTP(http.MethodPost, jobsURL, r, &job); err != nil {
		return err
	}
	for job.State == "open" || job.State == "running" {
		if err := callHTTP(http.MethodGet, jobsURL+"/"+r.ID+"?wait=1m", nil, &job); err != nil {
			return err
		}
	}
	cursor := ""
	for {
		var page struct {
			Results []struct {
				Position     int
				State        string
				Input, Value json.RawMessage
			}
			Next string // empty on the last page
		}
		err := callHTTP(http.MethodGet, jobsURL+"/"+r.ID+"/results?cursor="+cursor, nil, &page)
		for _, result := range page.Results {
			fmt.Println(result.Position, string(result.Input), result.State, string(result.Value))
		}
		if err != nil || page.Next == "" {
			return err
		}
		cursor = page.Next
	}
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
