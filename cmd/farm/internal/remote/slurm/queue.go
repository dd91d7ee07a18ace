package slurm

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"farm/internal/command/batch"
)

// This file asks Slurm about jobs with squeue, and cancels them with scancel.

// askTimeout limits one run of squeue or scancel.
const askTimeout = 20 * time.Second

// unixTimeBits is the bit size with which times are parsed, which refuses absurd years.
const unixTimeBits = 40

// Programs lists the commands of Slurm that this package runs.
var Programs = []string{"salloc", "srun", "squeue", "scancel"}

// runSlurm returns the output of a command of Slurm.
func runSlurm(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cmd := command(ctx, program, args...)
	cmd.Env = append(cmd.Env, "SLURM_TIME_FORMAT=%s") // times in Unix seconds
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("%s: %w: %.300s", program, err, strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}

// Cancel ends a job, unless it has ended already.
func Cancel(id string) error {
	_, err := runSlurm(context.Background(), "scancel", "--quiet", id)
	return err
}

// Reason returns Slurm's code for the reason why a job is pending, such as "Priority". It returns
// "" if there is none, or Slurm does not answer.
func Reason(ctx context.Context, id string) string {
	out, _ := runSlurm(ctx, "squeue", "--noheader", "--jobs="+id, "--format=%r")
	code, _, _ := strings.Cut(out, "\n")
	if code == "None" {
		return ""
	}
	return fmt.Sprintf("%.80s", code)
}

// IsLasting reports whether a reason means that the job asks for more than it can ever get. Many
// clusters queue such a job.
func IsLasting(code string) bool {
	return strings.Contains(code, "PerJob") || slices.Contains([]string{"PartitionConfig", "PartitionTimeLimit", "PartitionNodeLimit", "BadConstraints"}, code)
}

// Limits are the facts about an allocation that only some versions of Slurm put into variables.
type Limits struct {
	End       time.Time // zero without a time limit
	MemoryMiB int64     // 0 if Slurm does not count memory
}

// Limits asks Slurm about an allocation that it has granted.
func (a *Allocation) Limits(ctx context.Context) (Limits, error) {
	out, err := runSlurm(ctx, "squeue", "--noheader", "--jobs="+a.ID(), "--Format=EndTime:30,tres-alloc:500")
	return parseLimits(out), err
}

// End returns the present end of a running job, which an administrator or a suspension can move. It
// is zero without a time limit.
func End(ctx context.Context, id string) (time.Time, error) {
	out, err := runSlurm(ctx, "squeue", "--noheader", "--jobs="+id, "--format=%A %e")
	if err != nil {
		return time.Time{}, err
	}
	for line := range strings.Lines(out) { // one job of an array has the ID of the whole array
		end, found := strings.CutPrefix(strings.TrimSpace(line), id+" ")
		if !found {
			continue
		}
		if end == "NONE" {
			return time.Time{}, nil
		}
		if seconds, err := strconv.ParseInt(end, 10, unixTimeBits); err == nil {
			return time.Unix(seconds, 0), nil
		}
	}
	return time.Time{}, fmt.Errorf("squeue names no end of job %s", id)
}

var memoryText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`[ ,]mem=([\d.]+)([MGTP])`)
})

// parseLimits parses a line of squeue such as "1700000000 cpu=4,mem=16G,node=1".
func parseLimits(line string) (l Limits) {
	end, _, _ := strings.Cut(line, " ")
	if seconds, err := strconv.ParseInt(end, 10, unixTimeBits); err == nil {
		l.End = time.Unix(seconds, 0)
	}
	m := memoryText().FindStringSubmatch(line)
	if m == nil {
		return l
	}
	amount, unit := m[1], m[2]
	if amount+unit == "1M" { // Slurm's size for a node whose memory nobody has configured
		return l
	}
	n, _ := strconv.ParseFloat(amount, 64) // 0 is no limit
	unitMiB := int64(1) << (10 * strings.Index("MGTP", unit))
	l.MemoryMiB = int64(n * float64(unitMiB))
	return l
}

// variables returns the limits as a worker reads them.
func (l Limits) variables() (list []string) {
	if !l.End.IsZero() {
		list = append(list, fmt.Sprint(batch.EndVariable, "=", l.End.Unix()))
	}
	if l.MemoryMiB > 0 {
		list = append(list, fmt.Sprint("SLURM_MEM_PER_NODE=", l.MemoryMiB))
	}
	return list
}
