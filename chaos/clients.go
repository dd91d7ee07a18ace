package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"farm/tasks"
)

// The scenario "clients" runs a generated job twice through one interface: the command, the Go
// library, HTTP or a notebook. The second time it kills the client again and again, and starts it
// in the same way. Input N waits until the variable Gate is above N, so no kill comes too late.

// clientKills is the number of kills during one job.
const clientKills = 3

// stepSource declares the function of the job. Its format verbs take the name of the gate variable,
// and jobPlan.FailEvery.
const stepSource = `
func Step(n int) (int, error) {
	farm.Wait(%s > n)
	if every := %d; every > 0 && n%%every == every-1 {
		return 0, errors.New("unlucky")
	}
	return n * n, nil
}
`

// mixSource declares a fold whose value depends on the order of the results.
const mixSource = `
var Hash int

func Mix(n int) int {
	Hash = (Hash*31 + n) % 1000003
	return Hash
}
`

// jobPlan is a generated job.
type jobPlan struct {
	Inputs    int  // number of inputs
	Chunk     int  // inputs of one task
	FailEvery int  // if not 0, the last of each FailEvery inputs fails
	Fold      bool // fold the results with mixSource
}

// outcome returns the expected outcome of the job as a text. It computes the same as stepSource and
// mixSource.
func (p jobPlan) outcome() string {
	state, results, hash := "succeeded", []string{}, 0
	for n := range p.Inputs {
		if p.FailEvery > 0 && n%p.FailEvery == p.FailEvery-1 {
			state = "failed"
			results = append(results, "null")
			continue
		}
		results = append(results, fmt.Sprint(n*n))
		hash = (hash*31 + n*n) % 1000003
	}
	if !p.Fold {
		hash = 0
	}
	return outcomeText(state, hash, results)
}

func outcomeText(state string, hash int, results []string) string {
	return fmt.Sprintf("%s, fold %d, %d results: %v", state, hash, len(results), results)
}

// clientJob is one run of a plan.
type clientJob struct {
	jobPlan
	harness *harness
	name    string // of its namespaces and folder; also the ID of the job, unless the client chooses that
	client  *childProcess
}

// clientKind is an interface of farm through which a client starts a job: the command, the library,
// HTTP or a notebook.
type clientKind interface {
	// adapt returns the most similar plan that the interface can run.
	adapt(jobPlan) jobPlan
	// start starts a client, and sets j.client.
	start(ctx context.Context, j *clientJob) error
	// find returns the ID of the job and the namespace with its gate. The ID is empty while it is
	// not known.
	find(ctx context.Context, j *clientJob) (id, gate string)
	// kill kills the client.
	kill(ctx context.Context, j *clientJob, r *rand.Rand) error
	// finish waits for the end. It returns the outcome in the farm, and what the client has given
	// its user.
	finish(ctx context.Context, j *clientJob) (outcome, delivered string, err error)
}

func (j *clientJob) farmClient() *tasks.Client { return j.harness.client() }

// path returns the path of a file in the client's folder, or that of the folder if file is empty.
func (j *clientJob) path(file string) string { return filepath.Join(j.harness.dir, j.name, file) }

// spawn starts the farm command as the client.
func (j *clientJob) spawn(env []string, args ...string) error {
	binary, err := filepath.Abs(j.harness.cluster.options.binary)
	if err != nil {
		return err
	}
	stdout, err := os.Create(j.path("stdout"))
	if err != nil {
		return err
	}
	defer stdout.Close()
	stderr, err := os.Create(j.path("stderr"))
	if err != nil {
		return err
	}
	defer stderr.Close()
	cmd := exec.Command(binary, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = j.path(""), stdout, stderr
	cmd.Env = slices.Concat(os.Environ(), j.harness.cluster.clientEnv(), []string{"FARM_CONFIG_DIR=config"}, env)
	p, err := startProcess(cmd)
	if err == nil {
		j.client = p
	}
	return err
}

// killProcess kills the client, which must not have ended by itself.
func (j *clientJob) killProcess() error {
	if err := j.client.terminate(syscall.SIGKILL, stopTimeout); err != nil {
		return err
	}
	if _, by := j.client.exitStatus(); by != syscall.SIGKILL {
		return j.clientError()
	}
	return nil
}

// clientError records that the client has ended unexpectedly, and returns that as an error.
func (j *clientJob) clientError() error {
	stderr, _ := os.ReadFile(j.path("stderr"))
	err := fmt.Errorf("the client of %s has ended with %v: %s", j.name, j.client.cmd.ProcessState, outputTail(stderr))
	j.harness.violate(promiseOutcome, "%v", err)
	return err
}

func killCommand(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return killClients(ctx, h, r, commandClient{})
}

func killLibrary(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return killClients(ctx, h, r, libraryClient{})
}

func killHTTPClient(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return killClients(ctx, h, r, httpClient{})
}

func killKernel(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return killClients(ctx, h, r, &notebookClient{})
}

// killClients runs a job without and with kills of its client, and compares the outcomes.
func killClients(ctx context.Context, h *harness, r *rand.Rand, kind clientKind) (string, error) {
	plan := kind.adapt(jobPlan{
		Inputs:    200 + r.IntN(200),
		Chunk:     4 + r.IntN(16),
		FailEvery: r.IntN(2) * (20 + r.IntN(100)), // 0 in half of the plans
		Fold:      r.IntN(3) > 0,
	})
	var delivered [2]string // without and with kills
	for i, kills := range []int{0, clientKills} {
		j := &clientJob{jobPlan: plan, harness: h, name: fmt.Sprint("client-", h.lastNumber.Add(1))}
		outcome, got, err := j.run(ctx, kind, kills, r)
		if err != nil {
			return "", fmt.Errorf("%s, %+v: %w", j.name, plan, err)
		}
		if outcome != plan.outcome() {
			h.violate(promiseOutcome, "%s, %+v: after %d kills the outcome is %.300s, and not %.300s", j.name, plan, kills, outcome, plan.outcome())
		}
		delivered[i] = got
	}
	if delivered[0] != delivered[1] {
		h.violate(promiseOutcome, "%+v: the continued client has delivered %.300q, and the undisturbed one %.300q", plan, delivered[1], delivered[0])
	}
	h.recordCheck("%+v: the job has the same outcome with and without %d kills of its client", plan, clientKills)
	return fmt.Sprintf("%+v", plan), nil
}

// run runs the job, and kills its client the given number of times. The first kill follows the
// creation of the job. Before each further kill, the gate lets more inputs pass.
func (j *clientJob) run(ctx context.Context, kind clientKind, kills int, r *rand.Rand) (outcome, delivered string, err error) {
	if err := os.MkdirAll(j.path(""), 0o700); err != nil {
		return "", "", err
	}
	if err := j.farmClient().Namespace(j.name+".gate").Set(ctx, "Gate", 0); err != nil {
		return "", "", err
	}
	if err := kind.start(ctx, j); err != nil {
		return "", "", err
	}
	defer func() { _ = j.client.terminate(syscall.SIGKILL, stopTimeout) }()
	var id, gate string // the ID of the job, and the namespace with its variable Gate
	err = j.await(ctx, "the job has tasks", func() bool {
		id, gate = kind.find(ctx, j)
		job, err := j.farmClient().JobHandle(id).Get(ctx)
		return id != "" && err == nil && job.Total > 0
	})
	if err != nil {
		return "", "", err
	}
	for kill := range kills {
		if err := j.moveGate(ctx, id, gate, kill*j.Inputs/kills); err != nil {
			return "", "", err
		}
		if err := kind.kill(ctx, j, r); err != nil {
			return "", "", err
		}
		if err := kind.start(ctx, j); err != nil {
			return "", "", err
		}
	}
	if err := j.farmClient().Namespace(gate).Set(ctx, "Gate", j.Inputs); err != nil {
		return "", "", err
	}
	if outcome, delivered, err = kind.finish(ctx, j); err != nil {
		return "", "", err
	}
	job, err := j.farmClient().JobHandle(id).Get(ctx)
	if err == nil && (job.Finished.IsZero() || job.State == "cancelled" || job.Inputs != uint64(j.Inputs)) {
		j.harness.violate(promiseOutcome, "the client has not continued job %s to its end: %+v", id, job)
	}
	return outcome, delivered, err
}

// moveGate lets the inputs below the position "to" pass, and waits until 60% of them have a result.
func (j *clientJob) moveGate(ctx context.Context, id, gate string, to int) error {
	if err := j.farmClient().Namespace(gate).Set(ctx, "Gate", to); err != nil {
		return err
	}
	return j.await(ctx, "the job has more results", func() bool {
		job, err := j.farmClient().JobHandle(id).Get(ctx)
		return err == nil && job.Done >= uint64(to)*6/10
	})
}

// await waits until something has happened. It fails if the client ends before that.
func (j *clientJob) await(ctx context.Context, what string, happened func() bool) error {
	err := j.harness.waitUntil(ctx, what, func() bool { return j.client.hasExited() || happened() })
	if err == nil && j.client.hasExited() {
		return j.clientError()
	}
	return err
}

// clientWithJobID has the methods that the command, the library and HTTP share. Their clients are
// told the ID of the job, and exit when the job ends.
type clientWithJobID struct{}

func (clientWithJobID) adapt(p jobPlan) jobPlan { return p }

func (clientWithJobID) find(_ context.Context, j *clientJob) (id, gate string) {
	return j.name, j.name + ".gate"
}

func (clientWithJobID) kill(_ context.Context, j *clientJob, _ *rand.Rand) error {
	return j.killProcess()
}

func (clientWithJobID) finish(ctx context.Context, j *clientJob) (outcome, delivered string, err error) {
	if err := j.harness.waitUntil(ctx, "the client ends", j.client.hasExited); err != nil {
		return "", "", err
	}
	code, _ := j.client.exitStatus()
	if code != 0 && j.FailEvery == 0 { // with failing inputs, the client may exit with an error
		return "", "", j.clientError()
	}
	printed, err := os.ReadFile(j.path("stdout"))
	if err != nil {
		return "", "", err
	}
	outcome, err = j.outcomeInFarm(ctx)
	return outcome, fmt.Sprintf("exit code %d, %s", code, printed), err
}

// outcomeInFarm waits for the end of the job, and returns its outcome as the farm has stored it.
func (j *clientJob) outcomeInFarm(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	job, err := j.farmClient().JobHandle(j.name).Wait(ctx)
	if err != nil {
		return "", err
	}
	var results []string
	for value, err := range j.farmClient().JobHandle(j.name).Results(ctx) {
		if _, failed := errors.AsType[*tasks.InputError](err); failed {
			value = []byte("null")
		} else if err != nil {
			return "", err
		}
		results = append(results, string(value))
	}
	hash := 0
	if j.Fold {
		err = j.farmClient().Namespace(j.name).Get(ctx, "Hash", &hash)
	}
	return outcomeText(job.State, hash, results), err
}

// request returns the job for a client.
func (j *clientJob) request() jobRequest {
	request := jobRequest{ID: j.name, Call: "Step", Chunk: j.Chunk}
	request.Source = fmt.Sprintf("import (\"errors\"; \"farm\"; gate %q)\n", "ns/"+j.name+".gate") + fmt.Sprintf(stepSource, "gate.Gate", j.FailEvery)
	if j.Fold {
		request.Source += mixSource
		request.FoldNamespace, request.FoldCall = j.name, "Mix"
	}
	for n := range j.Inputs {
		request.Inputs = append(request.Inputs, n)
	}
	return request
}

// commandClient runs "farm map".
type commandClient struct{ clientWithJobID }

func (commandClient) start(_ context.Context, j *clientJob) error {
	request := j.request()
	if err := writeFiles(j.path(""), map[string][]byte{"step.go": []byte(request.Source)}); err != nil {
		return err
	}
	args := []string{"map", "--id", request.ID, "--call", request.Call, "--chunk", fmt.Sprint(request.Chunk), "--max-failures", "-1", "--grid", fmt.Sprintf("n=0..%d", j.Inputs-1)}
	if j.Fold {
		args = append(args, "--fold", request.FoldNamespace+":"+request.FoldCall)
	}
	return j.spawn(nil, append(args, "step.go")...)
}
