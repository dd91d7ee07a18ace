package command

import (
	"testing"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/worker/internal/outcome"
)

// timedExecution returns an execution with a timeout, whose command names a path.
func timedExecution(t *testing.T, path string) *execution {
	x := &execution{Executor: &Executor{}, ctx: t.Context()}
	x.attempt.Attempt = &attempts.Attempt{
		Assign: &api.Assign{Timeout: int64(time.Hour)},
		Work:   &api.Work{Named: []*api.NamedFile{{Path: path}}},
	}
	return x
}

func wantTimeout(t *testing.T, x *execution, err error) {
	t.Helper()
	if f := x.failureOf(err); f == nil || f.Kind != outcome.Timeout || f.Permanent {
		t.Errorf("the attempt ends with %v", err)
	}
}

func TestHungHomeTimesOut(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		x := timedExecution(t, "")
		err := x.awaitFileCheck(func() error {
			<-t.Context().Done()
			return nil
		})
		wantTimeout(t, x, err)
	})
}

// A look that hangs before the command is a timeout. After the command, it only rules out reuse.
func TestHungLookAtNamedFiles(t *testing.T) {
	for _, hangs := range []string{"never", "before", "after"} {
		faketime.Test(t, func(t *testing.T) {
			x := timedExecution(t, t.TempDir())
			phases := make(chan string, 2)
			phases <- "before"
			phases <- "after"
			files, err := x.watchNamedFiles(func(string) bool {
				if <-phases == hangs {
					<-t.Context().Done()
				}
				return false
			})
			if hangs == "before" {
				wantTimeout(t, x, err)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			left, err := x.leftFiles(files)
			if reusable := left.GetUnsteady() == ""; err != nil || reusable != (hangs == "never") {
				t.Errorf("the look hangs %s: %v, %v", hangs, left, err)
			}
		})
	}
}
