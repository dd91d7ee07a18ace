package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// startLimit is the time in which a server must be ready.
const startLimit = time.Minute

// command returns a command that runs in dir, and knows nothing of the user's own farms.
func command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FARM_") })
	cmd.Env = append(cmd.Env, "FARM_CONFIG_DIR="+filepath.Join(dir, "config"), "PARALLEL_HOME="+dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// output runs a command. Its error includes the command's messages.
func output(cmd *exec.Cmd) ([]byte, error) {
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, &messages)
	}
	return out, nil
}

// stop ends servers and waits for them.
func stop(servers ...*exec.Cmd) {
	for _, server := range servers {
		_ = server.Cancel()
	}
	for _, server := range servers {
		_ = server.Wait()
	}
}

// retry repeats try until it succeeds, or startLimit has passed.
func retry(ctx context.Context, try func() error) error {
	deadline := time.Now().Add(startLimit)
	for {
		err := try()
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// usage is the processor time and the disk writes of processes.
type usage struct{ seconds, mebibytes float64 }

// usageOf returns the usage of a process with all its descendants, running or ended.
func usageOf(pid int) (u usage) {
	const ticksPerSecond = 100
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return u // it has just ended
	}
	// The fields are utime, stime, cutime and cstime; see proc_pid_stat(5).
	for _, field := range strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))[11:15] {
		ticks, _ := strconv.ParseFloat(field, 64)
		u.seconds += ticks / ticksPerSecond
	}
	counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	// The data of a file that is removed soon never reaches the disk.
	u.mebibytes = (counter(counters, "write_bytes") - counter(counters, "cancelled_write_bytes")) / (1 << 20)
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(children)) {
			child, _ := strconv.Atoi(field)
			theirs := usageOf(child)
			u.seconds += theirs.seconds
			u.mebibytes += theirs.mebibytes
		}
	}
	return u
}

// counter returns a number of the file /proc/PID/io, or 0.
func counter(counters []byte, name string) float64 {
	_, rest, _ := strings.Cut(string(counters), "\n"+name+": ")
	text, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.ParseFloat(text, 64)
	return n
}
