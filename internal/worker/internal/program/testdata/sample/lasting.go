package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"farm"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

type connector struct{}

func (connector) Connect(context.Context) (driver.Conn, error) { return nil, driver.ErrBadConn }
func (connector) Driver() driver.Driver                        { return nil }

var database = sync.OnceValue(func() *sql.DB { return sql.OpenDB(connector{}) })

// orders reaches the goroutine of the step "linger".
var orders chan func()

var linger = sync.OnceFunc(func() {
	orders = make(chan func())
	go func() {
		for order := range orders {
			order()
		}
	}()
})

// stray lets that goroutine act now, if the process has it.
func stray(act func()) {
	if orders == nil {
		return
	}
	done := make(chan bool)
	orders <- func() {
		act()
		close(done)
	}
	<-done
}

var journal = sync.OnceValues(func() (*os.File, error) { return os.Create("journal") })

var cachePath = sync.OnceValue(func() string {
	path := filepath.Join(os.TempDir(), "cache")
	os.WriteFile(path, nil, 0o600)
	return path
})

// Steps takes the steps that its input names. It returns its process, its files and its temporary files.
func Steps(steps string) (string, error) {
	for step := range strings.FieldsSeq(steps) {
		if err := take(step); err != nil {
			return "", err
		}
	}
	temporary, err := os.ReadDir(os.TempDir())
	return fmt.Sprint(process(), " ", farm.Files(), " ", len(temporary)), err
}

func take(step string) error {
	switch step {
	case "database":
		database()
	case "linger":
		linger()
	case "temp":
		f, err := os.CreateTemp("", "")
		kept = append(kept, f)
		return err
	case "tidy-temp":
		dir, err := os.MkdirTemp("", "")
		return errors.Join(err, os.Remove(dir))
	case "home":
		if entries, _ := os.ReadDir(os.Getenv("HOME")); len(entries) > 0 {
			return errors.New("HOME has the file of another call")
		}
		return os.WriteFile(filepath.Join(os.Getenv("HOME"), "file"), nil, 0o600)
	case "cache":
		_, err := os.Stat(cachePath())
		return err
	case "create":
		return os.WriteFile("new", nil, 0o600)
	case "journal":
		f, err := journal()
		if err == nil {
			_, err = f.WriteString("line")
		}
		return err
	case "memory":
		kept = append(kept, strings.Repeat("x", 100<<20))
	case "more-memory":
		kept = append(kept, strings.Repeat("x", 190<<20))
		if len(kept) > 1 { // until the worker has noticed
			time.Sleep(time.Hour)
		}
	case "goroutines":
		for range 600 {
			go func() { select {} }()
		}
	case "disk":
		return fillDisk()
	case "submit":
		farm.Submit(farm.Task{Call: "Square", Inputs: []string{"1"}})
	case "stray-file":
		stray(func() { os.WriteFile("stray", nil, 0o600) })
	case "stray-print":
		stray(func() { fmt.Println("stray") })
	case "stray-panic":
		stray(func() { panic("stray") })
	case "stray-submit":
		stray(func() { farm.Submit(farm.Task{Call: "Square", Inputs: []string{"2"}}) })
	case "stray-checkpoint":
		stray(func() { farm.SaveCheckpoint(1) })
		if found, _ := farm.LoadCheckpoint(new(int)); found {
			return errors.New("the input has the checkpoint of another one")
		}
	}
	return nil
}

var filled int

// fillDisk adds 5 MiB of cached files. If the process has others, it waits until the worker has noticed.
func fillDisk() error {
	filled++
	cache, _ := os.UserCacheDir()
	os.MkdirAll(cache, 0o700)
	err := os.WriteFile(filepath.Join(cache, fmt.Sprint(filled)), []byte(strings.Repeat("x", 5<<20)), 0o600)
	if filled > 1 {
		time.Sleep(time.Hour)
	}
	return err
}

// Refuse fails with the name of its process.
func Refuse(int) error { return errors.New(process()) }
