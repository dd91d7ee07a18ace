package job

import (
	"context"
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/kinds"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// messageChannel gets each message of a command.
type messageChannel chan string

func (c messageChannel) Write(b []byte) (int, error) {
	c <- string(b)
	return len(b), nil
}

// A warning at the end of the job would miss a worker that has left by then.
func TestSharedWorkerIsNamedWhileTheJobRuns(t *testing.T) {
	farm, messages := taskstest.New(t), make(messageChannel, 8)
	a := &actions{io: &console.Streams{Err: messages}}
	o := &jobOptions{}
	o.Command, o.Labels = []string{"true"}, map[string]string{remote.OptionsLabel: kinds.AllocationOfJob("a", "1")}
	defer a.watchSharedWorkers(t.Context(), &connect.Connection{Client: farm.Client()}, o, 10*time.Millisecond)()

	mux := tasks.NewMux()
	tasks.Declare[int, struct{}]("nothing", tasks.Task{}).Handle(mux, func(context.Context, int) (struct{}, error) { return struct{}{}, nil })
	farm.Serve(mux, tasks.WorkerOptions{Name: "shared", Labels: map[string]string{remote.OptionsLabel: "a"}})
	select {
	case got := <-messages:
		if !strings.Contains(got, "worker shared has the same options") {
			t.Errorf("the message is %q", got)
		}
	case <-time.After(time.Minute):
		t.Error("there is no warning")
	}
}
