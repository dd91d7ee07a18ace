package httpapi

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-zeromq/zmq4"

	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/tasks"
)

// ending is what an interface says about a job.
type ending struct {
	succeeded bool
	total     int
	said      string // its refusal, warnings or failure
	code      string // of the refusal or the warnings; the command shows none
}

// way is an interface whose jobs have an ID and a fold of the user's choice. Each job stops at its
// first failed input.
type way struct {
	name   string
	run    func(trial, generatedJob) ending // starts or continues a job, and waits for its end
	detach func(trial, generatedJob)
}

var ways = []way{
	{"library", trial.viaLibrary, func(x trial, j generatedJob) { must(x.libraryRun(j).Submit(x.t.Context()))(x.t) }},
	{"HTTP", trial.viaHTTP, func(x trial, j generatedJob) { x.send("POST jobs", x.request(j), http.StatusCreated) }},
	{"command", trial.viaCommand, func(x trial, j generatedJob) {
		if _, said, ok := x.mapCommand(j, "--detach", "--max-failures", "0"); !ok {
			x.t.Fatal(said)
		}
	}},
}

func (x trial) libraryMap(j generatedJob) tasks.Map {
	return tasks.Map{ID: j.id, Source: j.source(), Call: "F", FoldNamespace: j.id, FoldCall: "Add", Chunk: j.chunk, Queue: j.queue, StopAfter: 1}
}

func (x trial) libraryRun(j generatedJob) *tasks.MapRun {
	return x.farm.Map(x.libraryMap(j), tasks.Values(j.inputs()))
}

func (x trial) viaLibrary(j generatedJob) (e ending) {
	ctx, run := x.t.Context(), x.libraryRun(j)
	warnings, err := run.Verify(ctx)
	if f, ok := errors.AsType[*tasks.Finding](err); ok && errors.Is(err, tasks.ErrInvalid) {
		if _, submitted := run.Submit(ctx); fmt.Sprint(submitted) != err.Error() {
			x.t.Errorf("Verify returns %v, but Submit %v", err, submitted)
		}
		return ending{said: f.Message, code: f.Code}
	}
	if err != nil {
		return ending{said: err.Error()}
	}
	for _, w := range warnings {
		e.said, e.code = e.said+w.Message, e.code+w.Code
	}
	for _, failure := range run.Results(ctx) {
		err = errors.Join(err, failure)
	}
	if err != nil {
		return ending{said: err.Error()}
	}
	for _, doubt := range run.Doubts() {
		if !strings.Contains(e.said, doubt) {
			e.said += doubt
		}
	}
	last, err := run.Fold(ctx)
	if err != nil {
		return ending{said: err.Error()}
	}
	e.succeeded, e.total = true, decode[int](x.t, string(last.Value))
	return e
}

func (x trial) request(j generatedJob) string {
	return cell(j.source(), fmt.Sprintf(`"id":%q,"call":"F","fold_namespace":%[1]q,"fold_call":"Add","chunk":%d,"queue":%q,"stop_after":1,"inputs":%s`,
		j.id, j.chunk, j.queue, must(json.Marshal(j.inputs()))(x.t)))
}

func (x trial) viaHTTP(j generatedJob) (e ending) {
	answer := x.open("POST jobs?wait=2m", x.request(j))
	defer answer.Body.Close()
	body := string(must(io.ReadAll(answer.Body))(x.t))
	if answer.StatusCode != http.StatusCreated {
		detail := decode[ErrorAnswer](x.t, body).Error
		return ending{said: detail.Message, code: detail.Code}
	}
	job := decode[StartedJob](x.t, body)
	if job.State != "succeeded" {
		return ending{said: body}
	}
	for _, w := range job.Warnings {
		e.said, e.code = e.said+w.Message, e.code+w.Code
	}
	last := x.send("GET tasks/"+url.PathEscape(job.LastFold), "", http.StatusOK)
	e.succeeded, e.total = true, decode[struct{ Value int }](x.t, last).Value
	return e
}

// env returns the environment of a command that uses the farm.
func (f *testFarm) env() []string {
	return append(os.Environ(), "FARM_ADDR="+f.nodes.Addrs()[0], "FARM_TOKEN="+f.nodes.Token())
}

// command runs farm, and returns its two outputs.
func (x trial) command(args ...string) (out, said string, ok bool) {
	var stderr strings.Builder
	cmd := exec.CommandContext(x.t.Context(), must(farmBinary())(x.t), args...)
	cmd.Env, cmd.Stderr = x.farm.env(), &stderr
	stdout, err := cmd.Output()
	return string(stdout), stderr.String(), err == nil
}

func (x trial) mapCommand(j generatedJob, flags ...string) (out, said string, ok bool) {
	dir := x.t.TempDir()
	source, inputs := filepath.Join(dir, "job.go"), filepath.Join(dir, "inputs.jsonl")
	var lines []byte
	for _, input := range j.inputs() {
		lines = fmt.Appendf(lines, "%s\n", must(json.Marshal(input))(x.t))
	}
	check(x.t, os.WriteFile(source, []byte(j.source()), 0o600))
	check(x.t, os.WriteFile(inputs, lines, 0o600))
	args := append([]string{"map", "--id", j.id, "--call", "F", "--fold", j.id + ":Add", "--queue", j.queue, "--in", inputs}, flags...)
	if j.chunk > 0 {
		args = append(args, "--chunk", strconv.Itoa(j.chunk))
	}
	return x.command(append(args, source)...)
}

func (x trial) viaCommand(j generatedJob) ending {
	out, said, ok := x.mapCommand(j)
	if !ok {
		return ending{said: said}
	}
	return ending{succeeded: true, total: decode[int](x.t, out), said: said}
}

// viaNotebook declares the source and the inputs of a job in the namespace with its ID, and calls
// mapInNotebook.
func (x trial) viaNotebook(j generatedJob) ending {
	element := "int"
	if j.last != nil {
		element = "any"
	}
	list := strings.Trim(string(must(json.Marshal(j.inputs()))(x.t)), "[]")
	if e := x.notebook.run(x.t, "%ns "+j.id, j.source(), fmt.Sprintf("inputs := []%s{%s}", element, list)); !e.succeeded {
		return e
	}
	return x.mapInNotebook(j)
}

// mapInNotebook starts or continues the job of a notebook. Its fold is a loop.
func (x trial) mapInNotebook(j generatedJob) ending {
	e := x.notebook.run(x.t, "%map results = F inputs", "for _, x := range results { Add(x) }")
	if e.succeeded {
		check(x.t, x.farm.Namespace(j.id).Get(x.t.Context(), "total", &e.total))
	}
	return e
}

// notebook is a front end of Jupyter that reads only the replies of its kernel.
type notebook struct {
	codec *protocol.Codec
	shell zmq4.Socket
}

func openNotebook(t *testing.T, f *testFarm) *notebook {
	dir := must(os.MkdirTemp(testDir, ""))(t) // the path of a socket must be short
	config := protocol.Config{Transport: "ipc", IP: filepath.Join(dir, "k"), Shell: 1, Control: 2, IOPub: 3, Stdin: 4, Heartbeat: 5,
		Scheme: "hmac-sha256", Key: rand.Text(), Notebook: filepath.Join(dir, "test.ipynb")}
	file := filepath.Join(dir, "k.json")
	check(t, os.WriteFile(file, must(json.Marshal(config))(t), 0o600))
	kernel := exec.CommandContext(t.Context(), must(farmBinary())(t), "jupyter", "kernel", file)
	kernel.Dir, kernel.Env = dir, append(f.env(), fmt.Sprint("JPY_PARENT_PID=", os.Getpid()))
	check(t, kernel.Start())
	t.Cleanup(func() { _ = kernel.Wait() })

	const pause = 10 * time.Millisecond
	ctx, hangUp := context.WithCancel(context.Background())
	t.Cleanup(hangUp)
	shell := zmq4.NewDealer(ctx, zmq4.WithDialerRetry(pause), zmq4.WithDialerMaxRetries(int(patience/pause)), zmq4.WithLogger(log.New(io.Discard, "", 0)))
	_, path := config.Address(config.Shell)
	check(t, shell.Dial("ipc://"+path))
	return &notebook{protocol.NewCodec(config.Key), shell}
}

// run runs cells up to the first one that fails.
func (n *notebook) run(t *testing.T, cells ...string) ending {
	for _, code := range cells {
		frames := must(n.codec.Encode(nil, "execute_request", nil, protocol.Object{"code": code, "allow_stdin": true, "stop_on_error": false}))(t)
		check(t, n.shell.Send(zmq4.NewMsgFrom(frames...)))
		message := must(n.codec.Decode(must(n.shell.Recv())(t).Frames))(t)
		if reply := decode[struct{ Status, Ename, Evalue string }](t, string(message.Content)); reply.Status != "ok" {
			return ending{said: reply.Evalue, code: reply.Ename}
		}
	}
	return ending{succeeded: true}
}
