// Probe is a program for workers. It uses each kind of message between a program and a worker of release
// 0959399. Never change it.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"farm"
)

func main() {
	if os.Args[1] == "relay" {
		relay()
	} else {
		report()
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// report fails once after a checkpoint. Then it prints what it knows about its task, and submits four tasks.
func report() {
	var saved map[string]int
	found, err := farm.LoadCheckpoint(&saved)
	check(err)
	if !found {
		check(farm.SaveCheckpoint(map[string]int{"kept": 7}))
		os.Exit(3)
	}
	seat := farm.Resource("seat")
	fmt.Println(saved, farm.Attempt() > 1, strings.HasSuffix(farm.TaskID(), ".submit"), farm.Args(), farm.Files(), farm.CPUs(), farm.Memory(), seat)
	check(os.WriteFile("report.txt", []byte("written"), 0o666))

	here := map[string]string{"side": seat[0]}
	half := farm.SubmitWith(farm.Task{Source: "42 / 2", Labels: here}, farm.Needs{CPUs: 1})
	farm.Submit(farm.Task{Call: "Fail", Inputs: []string{farm.Input(false)}, Labels: here})
	farm.Submit(farm.Task{Call: "Fail", Inputs: []string{farm.Input(true)}, Labels: here})
	farm.Submit(farm.Task{Call: "Twice", Inputs: []string{farm.Input(half)}, After: []string{half}, Labels: here})
}

// relay notes each worker on which it runs, and ends on the third.
func relay() {
	var workers []string
	_, err := farm.LoadCheckpoint(&workers)
	check(err)
	here := farm.Resource("seat")[0]
	if len(workers) == 0 || workers[len(workers)-1] != here {
		workers = append(workers, here)
		check(farm.SaveCheckpoint(workers))
	}
	for len(workers) < 3 {
		farm.Progress(len(workers), 3)
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Println(workers)
}

// Twice doubles the result of another task.
func Twice(id string) (n int, err error) {
	err = farm.Result(id, &n)
	return 2 * n, err
}

func Fail(hard bool) (int, error) {
	if hard {
		panic("on purpose")
	}
	return 0, errors.New("returned")
}

// Shout returns the shared file and an input file in capital letters, and writes them into a file.
func Shout(path string) (string, error) {
	note, err := farm.ReadFile("note.txt")
	check(err)
	text, err := os.ReadFile(path)
	check(err)
	loud := strings.ToUpper(strings.TrimSpace(string(note) + string(text)))
	return loud, os.WriteFile(path+".loud", []byte(loud), 0o666)
}

var all string

// Collect is the fold of Shout.
func Collect(loud string) string {
	all += loud + ";"
	return all
}
