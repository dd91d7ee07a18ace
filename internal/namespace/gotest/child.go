package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"syscall"

	ns "farm/internal/namespace"
	"farm/internal/namespace/live"
)

// maxStack limits the stack of a program, in bytes.
const maxStack = 256 << 20

// outcomeFD is the descriptor on which a child process sends its outcome: the first of the
// ExtraFiles in runOne.
const outcomeFD = 3

// runChild runs one program and writes its outcome to outcomeFD. It returns the exit code.
func runChild(file string) int {
	debug.SetMaxStack(maxStack)
	if err := limitTime(os.Getenv(limitVar)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	toParent := os.NewFile(outcomeFD, "outcome")
	src, err := os.ReadFile(file)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	engine := os.Getenv(engineVar)
	if engine == enginePrograms {
		err = runVM(file, string(src))
		return sendOutcome(toParent, classOfVM(err), err)
	}
	liveNamespace := live.New(live.LoadOptions{Stdout: os.Stdout, Stderr: os.Stderr, Limits: ns.Limits{Source: 16 << 20}})
	_, err = liveNamespace.Run(context.Background(), ns.Run{Source: string(src), Engine: engine, Discard: true})
	return sendOutcome(toParent, classOf(err), err)
}

// limitTime limits the processor time of this process. At the limit, the system kills it.
func limitTime(seconds string) error {
	n, err := strconv.ParseUint(seconds, 10, 32)
	if err != nil {
		return err
	}
	return syscall.Setrlimit(rlimitCPU, &syscall.Rlimit{Cur: n, Max: n})
}

// rlimitCPU is the number of RLIMIT_CPU on Linux.
const rlimitCPU = 0

// sendOutcome writes the program's outcome for the parent process and returns the exit code.
func sendOutcome(toParent *os.File, class string, err error) int {
	result := programResult{Class: class}
	if err != nil {
		result.Reason = err.Error()
	}
	if err := json.NewEncoder(toParent).Encode(result); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// classOf returns the class of a program for an error of its cell.
func classOf(err error) string {
	var (
		notAllowed *ns.NotAllowedError
		limit      *ns.LimitError
		goroutines *ns.GoroutineError
		exit       *ns.ExitError
	)
	switch {
	case err == nil:
		return Passed
	case errors.As(err, &notAllowed):
		if notAllowed.Internal { // a bug in the compiler of cells
			return Wrong
		}
		return Refused
	case errors.As(err, &exit) && exit.Code == 0: // runtime.Goexit, which farm does not support
		return Refused
	case errors.As(err, &limit), errors.As(err, &goroutines):
		return Refused
	}
	return Wrong
}
