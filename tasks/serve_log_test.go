package tasks_test

import (
	"context"
	"log"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

func TestWorkerWithoutALoggerLogsPanicsAndItsDrain(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		farm, mux, lines := taskstest.New(t), tasks.NewMux(), make(logLines, 100)
		defer log.SetOutput(log.Writer())
		log.SetOutput(lines)
		tasks.Declare[struct{}, struct{}]("broken", tasks.Task{}).Handle(mux, func(context.Context, struct{}) (struct{}, error) { panic("boom") })
		tasks.Declare[struct{}, struct{}]("slow", tasks.Task{}).Handle(mux, func(ctx context.Context, _ struct{}) (struct{}, error) {
			<-ctx.Done()
			return struct{}{}, ctx.Err()
		})
		serve := func(handler string, want ...string) {
			t.Helper()
			if _, err := farm.Client().Submit(t.Context(), tasks.Task{Handler: handler}); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := farm.Client().Serve(ctx, mux, tasks.WorkerOptions{DrainTimeout: time.Second}); err != nil {
				t.Fatal(err)
			}
			if len(lines) != len(want) {
				t.Fatalf("%s: %d lines, want %q", handler, len(lines), want)
			}
			for _, part := range want {
				if line := <-lines; !strings.Contains(line, part) {
					t.Errorf("%q lacks %q", line, part)
				}
			}
		}
		serve("broken", "handler=broken panic=boom stack=")
		serve("slow", "ends after its running handlers running=1", "interrupts its running handlers")
	})
}
