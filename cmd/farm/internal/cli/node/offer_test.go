package node

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/internal/worker"
)

func TestMain(m *testing.M) {
	worker.Child()
	os.Exit(m.Run())
}

func runWorkerCommand(ctx context.Context, out io.Writer, args string) error {
	a := &actions{io: &console.Streams{Out: out, Err: out}}
	return (&cli.App{Writer: io.Discard, Commands: []*cli.Command{a.workerCommand(nil)}}).RunContext(ctx, strings.Fields("farm worker "+args))
}

func TestOfferSettings(t *testing.T) {
	config := filepath.Join(t.TempDir(), "worker.toml")
	if err := os.WriteFile(config, []byte("cpus = 6\nmemory = '20GiB'\nresource = ['gpu=0,2', 'seat=5']"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SLURM_CPUS_ON_NODE", "1")
	t.Setenv("SLURM_MEM_PER_NODE", "64")
	t.Setenv("SLURM_STEP_TASKS_PER_NODE", "")
	for _, name := range []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES"} {
		t.Setenv(name, "0,2,3")
	}
	for args, want := range map[string]string{
		"":                                    "memory=64MiB (SLURM_MEM_PER_NODE)\nok join=a:1 slots=1 cpus=1 memory=32MiB\n",
		"--config " + config:                  "ok join=a:1 slots=6 cpus=6 memory=20GiB gpu=2 seat=5\n",
		"--resource gpu=3 --config " + config: "memory=20GiB gpu=3\n",
		"--resource gpu=4":                    "more than the 3 that this process may use",
		"--cpus 4096 --memory 64TiB":          "slots=4096 cpus=4096 memory=64TiB\n",
		"--cpus 4097":                         "1 to 4096 CPUs",
		"--cpus -1":                           "1 to 4096 CPUs",
		"--memory 20G":                        "such as 20GiB",
		"--memory 5kB":                        "use 1MiB to 64TiB",
		"--resource gpu=0":                    "a list of units",
		"--patience 25h":                      "--patience must be 0 to 24h",
		"--patience -1s":                      "--patience must be 0 to 24h",
	} {
		var out strings.Builder
		err := runWorkerCommand(t.Context(), &out, "--check --join a:1 "+args)
		if err != nil {
			out.WriteString(err.Error())
		}
		if (err == nil) != strings.HasSuffix(want, "\n") || !strings.Contains(out.String(), want) {
			t.Errorf("%s: %v, %q; want %q", args, err, &out, want)
		}
	}
}

// greeter is a leader that only receives the Hello of a worker.
type greeter struct {
	api.UnimplementedLocatorServer
	api.UnimplementedWorkersServer
	hellos chan *api.Hello
}

func (greeter) Locate(context.Context, *api.LocateRequest) (*api.Location, error) {
	return &api.Location{Leads: true, Cluster: "c", Level: api.NewestLevel}, nil
}

func (g greeter) Attach(s api.Workers_AttachServer) error {
	m, err := s.Recv()
	select {
	case g.hellos <- m.GetHello():
	default:
	}
	return err
}

func TestWorkerStatesItsOfferAndPatience(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, leader := grpc.NewServer(), greeter{hellos: make(chan *api.Hello, 1)}
	api.RegisterLocatorServer(server, leader)
	api.RegisterWorkersServer(server, leader)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _ = server.Serve(l) })
	defer server.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	running.Go(func() {
		defer cancel()
		if err := runWorkerCommand(ctx, io.Discard, "--patience 2h --cpus 3 --memory 5GiB --resource gpu=4,6 --join "+l.Addr().String()); err != nil {
			t.Error(err)
		}
	})
	select {
	case h := <-leader.hellos:
		if resources.Of(h.Offers).String() != "3 CPUs, 5GiB, gpu=2" || h.Slots != 3 || h.Patience != int64(2*time.Hour) {
			t.Errorf("%v", h)
		}
	case <-ctx.Done():
		t.Error("the worker has sent no Hello")
	}
}
