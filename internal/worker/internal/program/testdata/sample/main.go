// Command sample has the functions that only a program can have.
package main

import (
	"encoding/binary"
	"farm"
	"fmt"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

var (
	started = time.Now().UnixNano()
	kept    []any
)

func init() {
	switch text, _ := os.ReadFile("init"); string(text) {
	case "panic":
		panic("in init")
	case "print":
		fmt.Println("in init")
	case "file":
		os.WriteFile("of-init", nil, 0o600)
	case "temp":
		os.WriteFile(filepath.Join(os.TempDir(), "of-init"), nil, 0o600)
	case "arg":
		fmt.Println(farm.Arg("a"))
	}
}

func main() {
	fmt.Printf("%q %s\n", os.Args[1:], process())
	switch os.Args[1] {
	case "exit":
		code, _ := strconv.Atoi(os.Args[2])
		os.Exit(code)
	case "panic":
		panic("in main")
	case "flood":
		fmt.Print(strings.Repeat("0123456\n", 1<<17))
	case "submit":
		farm.Submit(farm.Task{ID: os.Args[2], Call: "Leave", Inputs: []string{farm.Input("")}})
		code, _ := strconv.Atoi(os.Args[3])
		os.Exit(code)
	case "catch":
		Catch()
	case "close":
		os.NewFile(4, "").Close()
		time.Sleep(time.Hour)
	}
}

func process() string { return fmt.Sprint(os.Getpid(), "-", started) }

// Leave leaves something behind, and returns the name of its process.
func Leave(what string) string {
	switch what {
	case "goroutine":
		go func() {
			for {
				farm.Progress(1, 1)
				farm.TaskID()
				time.Sleep(time.Microsecond)
			}
		}()
	case "file":
		f, _ := os.Open(".")
		kept = append(kept, f)
	case "memory":
		kept = append(kept, strings.Repeat("x", 300<<20))
	}
	return process()
}

// Soil describes its folder, and then changes it.
func Soil(how string) (string, error) {
	var names []string
	filepath.WalkDir(".", func(path string, d os.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); path != "." {
			names = append(names, path+"="+string(content))
		}
		return nil
	})
	var err error
	switch how {
	case "create":
		err = os.WriteFile("new", nil, 0o600)
	case "below":
		err = os.WriteFile("d/new", nil, 0o600)
	case "temp":
		_, err = os.MkdirTemp("", "")
	case "change":
		info, _ := os.Stat("d/f")
		os.Chmod("d/f", 0o600)
		err = os.WriteFile("d/f", []byte("y"), 0o600)
		os.Chmod("d/f", info.Mode())
		os.Chtimes("d/f", time.Time{}, info.ModTime())
	case "remove":
		err = os.RemoveAll("d")
	case "chdir":
		err = os.Chdir("d")
	}
	return strings.Join(names, " "), err
}

// Wait shows that it runs, and never returns.
func Wait() {
	fmt.Println("waiting")
	for {
		farm.Progress(1, 2)
		time.Sleep(time.Millisecond)
	}
}

// Hold reports the ID of its process as its progress, and returns after a SIGUSR1.
func Hold() int { return holdUntil(syscall.SIGUSR1) }

// Catch is like Hold, but also returns after a SIGTERM.
func Catch() int { return holdUntil(syscall.SIGUSR1, syscall.SIGTERM) }

func holdUntil(signals ...os.Signal) int {
	released := make(chan os.Signal, 1)
	signal.Notify(released, signals...)
	defer signal.Stop(released)
	for {
		farm.Progress(os.Getpid(), math.MaxInt32)
		select {
		case <-released:
			return os.Getpid()
		case <-time.After(time.Millisecond):
		}
	}
}

type state struct {
	step int
	last float64
}

// Resume crashes after each checkpoint until it has three.
func Resume(n int) (string, error) {
	var s state
	if _, err := farm.LoadCheckpoint(&s); err != nil || s.step == 2 {
		return fmt.Sprint(n, s, farm.Attempt()), err
	}
	if err := farm.SaveCheckpoint(state{s.step + 1, math.NaN()}); err != nil {
		return "", err
	}
	os.Exit(1)
	return "", nil
}

// Split submits a task for each smaller number, and returns their IDs.
func Split(n int) (ids []string) {
	for i := range n {
		ids = append(ids, farm.Submit(farm.Task{Call: "Split", Inputs: []string{farm.Input(i)}, InJob: farm.Job() != ""}))
	}
	return ids
}

// Submit submits its input, and then tries to save a checkpoint.
func Submit(t farm.Task) (string, string) { return farm.Submit(t), fmt.Sprint(farm.SaveCheckpoint(1)) }

func SubmitOnce() string {
	return farm.SubmitWithOptions(farm.Task{Source: "1"}, farm.Needs{}, farm.Options{FailAfterLosses: 1})
}

func After(id string) (n int, err error) { return n, farm.Result(id, &n) }

// Forge writes a frame to the worker, and then returns.
func Forge(kind byte, body []byte, times int) int {
	b := append(append(binary.LittleEndian.AppendUint32(nil, uint32(len(body)+1)), kind), body...)
	f := os.NewFile(4, "")
	kept = append(kept, f)
	for range times {
		f.Write(b)
	}
	return 1
}

// Conceal answers for itself, and then computes for ever.
func Conceal(response []byte) {
	Forge(2, response, 1)
	for {
	}
}

// Scribble writes bytes to the worker, and ends its process.
func Scribble(b []byte) {
	os.NewFile(4, "").Write(b)
	os.Exit(0)
}

// Touch uses this many MiB.
func Touch(n int) int { return len(strings.Repeat("x", n<<20)) >> 20 }

var rate = sync.OnceValue(func() string { return farm.Job() + " " + farm.Arg("rate") })

// Cached returns the job and the argument of the first call in its process.
func Cached(int) string { return rate() }

// Descend uses about n KiB of stack.
func Descend(n int) int {
	if n == 0 {
		return 0
	}
	var frame [1024]byte
	frame[n%len(frame)] = 1
	return Descend(n-1) + int(frame[n%len(frame)])
}

func Square(n int) int { return n * n }

// Spin only computes.
func Spin(steps int) (x uint64) {
	for i := range steps {
		x = (x^x>>29)*0xbf58476d1ce4e5b9 + uint64(i)
	}
	return x
}

// Render writes a file and a line of its log for each frame, and crashes in the middle of every third one.
func Render(frames int) (string, error) {
	journal, err := os.OpenFile("log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return "", err
	}
	defer journal.Close()
	next := 0
	if _, err := farm.LoadCheckpoint(&next); err != nil {
		return "", err
	}
	for first := next; next < frames; next++ {
		fmt.Fprint(journal, next)
		if _, err := farm.LoadCheckpoint(new(int)); err != nil { // this must not undo the line
			return "", err
		}
		if next == first+2 {
			os.Exit(1)
		}
		_ = os.Mkdir("frames", 0o777)
		if err := os.WriteFile(fmt.Sprint("frames/", next), []byte(strings.Repeat(fmt.Sprint(next), 100_000)), 0o666); err != nil {
			return "", err
		}
		if err := farm.SaveCheckpoint(next + 1); err != nil {
			return "", err
		}
	}
	lines, err := os.ReadFile("log")
	return string(lines), err
}

// WriteAndSave returns the error of a checkpoint after a file.
func WriteAndSave() string {
	_ = os.WriteFile("file", nil, 0o666)
	return fmt.Sprint(farm.SaveCheckpoint(1))
}

// WriteAtHome writes a file below HOME, unless its name is empty.
func WriteAtHome(name string) error {
	if name == "" {
		return nil
	}
	return os.WriteFile(os.Getenv("HOME")+"/"+name, nil, 0o666)
}
