package slurm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// One process of salloc holds each allocation. Once Slurm has granted a machine, salloc runs
// keepAliveScript on this machine, which prints the grant and then waits. Await claims the
// allocation with a line on the input of that script, and Release closes the input.

const (
	// maxQuotedLines limits the lines of salloc that an error quotes.
	maxQuotedLines = 12

	// grantWord begins the line with the ID, the number of nodes and the node of a granted job.
	grantWord = "farm-granted"
	// keepAliveScript is the script that salloc runs on this machine. The script and its allocation
	// end when its standard input closes, and so when farm ends. It also ends unless farm claims it
	// with a line within $0 seconds: a suspended farm would leave it idle until its time limit. 124
	// is the exit code of an expired timeout(1).
	keepAliveScript = printVariables + `echo ` + grantWord + ` "$SLURM_JOB_ID" "$SLURM_JOB_NUM_NODES" "$SLURM_JOB_NODELIST"; ` +
		`timeout "$0" /bin/sh -c 'read -r line'; [ $? = 124 ] || while read -r line; do :; done; exit 0`
	claimSeconds = "300" // the $0 of keepAliveScript
	// guardScript is the script that ends a salloc that still waits in the queue when farm dies.
	// After SIGTERM, a salloc that has its allocation can miss the end of keepAliveScript, and
	// then uses a processor for ever. SIGHUP ends it in both states.
	guardScript = `read -r line; kill -HUP "$0"`
)

// acceptedLine matches the line in which salloc names its job.
var acceptedLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:Pending|Granted) job allocation (\d+)`)
})

// revokedLine matches the line in which salloc reports the end of its job.
var revokedLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`Job allocation \d+ has been revoked`)
})

// ErrSeveralNodes is the error for an allocation of which a worker could use only a part.
var ErrSeveralNodes = errors.New("the options give several nodes: " + oneMachine)

// ErrUnclaimed is the error for an allocation that has ended between its grant and its use. Its
// machine is not to blame.
var ErrUnclaimed = errors.New("the allocation has ended before farm could use it")

// Allocation is one job of Slurm. Create it with Submit, and end it with Release.
type Allocation struct {
	salloc  *exec.Cmd
	guard   *exec.Cmd      // runs guardScript
	input   io.WriteCloser // of salloc
	granted chan struct{}  // closed when Slurm has granted a machine
	exited  chan struct{}  // closed when salloc has ended

	mu              sync.Mutex
	id, node        string
	hasSeveralNodes bool     // it has more than one node
	lastLines       []string // the last lines of salloc

	variables []string // that salloc has set
}

// Submit asks for an allocation on any node but the avoided ones. It does not wait for Slurm.
func Submit(o Options, avoided []string) (*Allocation, error) {
	a := &Allocation{granted: make(chan struct{}), exited: make(chan struct{})}
	a.salloc = salloc(o.excluding(avoided), "/bin/sh", "-c", keepAliveScript, claimSeconds)
	a.salloc.Env = withBatchDefaults(a.salloc.Env)
	output, err := a.salloc.StdoutPipe()
	if err != nil {
		return nil, err
	}
	a.salloc.Stderr = a.salloc.Stdout
	if a.input, err = a.salloc.StdinPipe(); err != nil {
		return nil, err
	}
	if err := a.salloc.Start(); err != nil {
		return nil, err
	}
	go a.readOutput(output)
	a.guard = command(context.Background(), "/bin/sh", "-c", guardScript, strconv.Itoa(a.salloc.Process.Pid))
	if _, err = a.guard.StdinPipe(); err == nil { // the pipe closes when this process dies
		err = a.guard.Start()
	}
	if err != nil {
		// With an ended context, Release repeats its tries only for a short time.
		ended, end := context.WithCancel(context.Background())
		end()
		return nil, errors.Join(err, a.Release(ended, func(error) {}))
	}
	return a, nil
}

// readOutput reads the output of salloc until that process ends.
func (a *Allocation) readOutput(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		a.parseLine(lines.Text())
	}
	_ = a.salloc.Wait() // Await and Release read the state
	close(a.exited)
}

func (a *Allocation) parseLine(line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fields := strings.Fields(line)
	job := acceptedLine().FindStringSubmatch(line)
	switch {
	case len(fields) == 4 && fields[0] == grantWord && a.node == "":
		id, nodeCount, node := fields[1], fields[2], fields[3]
		a.id, a.node = id, node
		a.hasSeveralNodes = nodeCount != "1"
		close(a.granted)
	case strings.HasPrefix(line, variableWord):
		a.variables = append(a.variables, line[len(variableWord):])
	case job != nil:
		a.id = job[1]
	case len(fields) > 0:
		a.lastLines = appendBounded(a.lastLines, strings.Join(fields, " "), maxQuotedLines)
	}
}

// appendBounded appends a text, and drops the oldest ones so that at most limit remain.
func appendBounded(list []string, text string, limit int) []string {
	return append(list[max(len(list)+1-limit, 0):], text)
}

// ID returns the number of the job, or "" until Slurm has accepted it.
func (a *Allocation) ID() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.id
}

// Node returns the name of the machine, or "" until Slurm has granted one.
func (a *Allocation) Node() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.node
}

// Revoked reports whether Slurm has taken the allocation back. It has no meaning after Release.
func (a *Allocation) Revoked() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.lastLines, revokedLine().MatchString)
}

// Await waits for the grant, however long that takes. If salloc ends without a grant, the error
// quotes its last lines.
func (a *Allocation) Await(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-a.granted:
		if a.hasSeveralNodes {
			return ErrSeveralNodes
		}
		if _, err := io.WriteString(a.input, "\n"); err == nil { // this line claims the allocation
			return nil
		}
	case <-a.exited:
	}
	if a.Node() != "" {
		return ErrUnclaimed
	}
	if len(a.lastLines) == 0 {
		return fmt.Errorf("salloc has ended (%v)", a.salloc.ProcessState)
	}
	return errors.New(strings.Join(a.lastLines, "; "))
}
