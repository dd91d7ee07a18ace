package worker

import (
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/sandbox/confine"
)

// benchChild starts a child for each operation and passes it to use. confined states
// whether the thread that starts the children is confined.
func benchChild(b *testing.B, confined bool, command []string, use func(p *process) error) {
	l := Limits{}.withDefaults()
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		last, confining := responseFD, time.Duration(0)
		if confined {
			began := time.Now()
			s, err := confine.EnterThread(command[0])
			if err != nil {
				done <- err
				return
			}
			confining = time.Since(began)
			defer s.Close()
			last = s.LastInherited(responseFD)
		}
		for b.Loop() {
			p, err := startProcess(command, l, last)
			if err == nil {
				err = p.awaitReady(l)
			}
			if err == nil && use != nil {
				err = use(p)
			}
			if err != nil {
				done <- err
				return
			}
			p.kill()
			p.close()
		}
		b.ReportMetric(float64(confining.Microseconds()), "once-us")
		done <- nil
	}()
	if err := <-done; err != nil {
		b.Fatal(err)
	}
}

// BenchmarkColdRestore measures the time until a cell in a small namespace has a result, if
// no child is running: it includes the start of a process, its confinement, the start of
// the engine and the loading of the namespace.
func BenchmarkColdRestore(b *testing.B) { onEngines(b, coldRestoreOn) }

func coldRestoreOn(b *testing.B, engine string) {
	c := live.New(live.LoadOptions{})
	for i := range 10 {
		if _, err := c.Run(b.Context(), namespace.Run{Engine: engine, Source: fmt.Sprintf("type T%d struct{ A, B int }\nvar x%d = []T%d{{1, 2}}\nfunc f%d() int { return x%d[0].A }", i, i, i, i, i)}); err != nil {
			b.Fatal(err)
		}
	}
	command, err := selfCommand()
	if err != nil {
		b.Fatal(err)
	}
	items := c.Items()
	b.Run("start and restore", func(b *testing.B) {
		benchChild(b, true, command, func(p *process) error { return firstCell(p, items) })
	})
	// The child has started ahead of time, as in a worker.
	b.Run("restore", func(b *testing.B) {
		var restoring time.Duration
		benchChild(b, true, command, func(p *process) error {
			began := time.Now()
			defer func() { restoring += time.Since(began) }()
			return firstCell(p, items)
		})
		b.ReportMetric(float64(restoring.Microseconds())/1000/float64(b.N), "restore-ms/op")
	})
}

func firstCell(p *process, items namespace.Items) error {
	res := p.exchange(&request{mode: loadAll, items: items, namespace: "s", task: "t", attempt: 1, source: "f3() + x7[0].B"}, time.Minute, func([]byte) error { return nil })
	if res.response == nil || res.response.failure != nil || string(res.response.value) != "3" {
		return fmt.Errorf("%+v", res.response)
	}
	return nil
}

// BenchmarkStart measures the cost of confinement at the start of a child without an
// engine.
func BenchmarkStart(b *testing.B) {
	exe, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	b.Run("free", func(b *testing.B) { benchChild(b, false, []string{exe, bareArg}, nil) })
	b.Run("landlock", func(b *testing.B) { benchChild(b, true, []string{exe, bareArg}, nil) })
	b.Run("full", func(b *testing.B) { benchChild(b, true, []string{exe, fakeArg}, nil) })
}
