package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// restateSettings takes the number of a node, and whether it founds the cluster. As in farm, each
// answer is on two disks.
const restateSettings = `node-name = "n%[1]d"
cluster-name = "bench"
auto-provision = %[2]t
default-replication = 2
default-num-partitions = 4
disable-telemetry = true
listen-mode = "tcp"
base-dir = "n%[1]d"
bind-address = "127.0.0.1:2512%[1]d"
advertised-address = "http://127.0.0.1:2512%[1]d/"
log-filter = "error"
rocksdb-total-memory-size = "1.0 GiB"
[metadata-client]
addresses = ["http://127.0.0.1:25121/", "http://127.0.0.1:25122/", "http://127.0.0.1:25123/"]
[admin]
bind-address = "127.0.0.1:2907%[1]d"
[ingress]
bind-address = "127.0.0.1:2808%[1]d"
`

const (
	counterAddress = "127.0.0.1:29085"
	// partitionTime is the time that the partitions of a new cluster get to settle.
	partitionTime = 5 * time.Second
)

// measureRestate returns the rates of all loads on a new cluster. counter is the path of the
// program that serves the object.
func (s *settings) measureRestate(ctx context.Context, dir, counter string, loads []load) ([]float64, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	servers := []*exec.Cmd{command(ctx, dir, counter, counterAddress)}
	for node := 1; node <= replicas; node++ {
		file := filepath.Join(dir, fmt.Sprintf("n%d.toml", node))
		if err := os.WriteFile(file, fmt.Appendf(nil, restateSettings, node, node == 1), 0o600); err != nil {
			return nil, err
		}
		servers = append(servers, command(ctx, dir, s.restate, "-c", file, "--no-logo"))
	}
	for i, server := range servers {
		server.Cancel = func() error { return server.Process.Kill() } // nobody needs its data
		if err := server.Start(); err != nil {
			stop(servers[:i]...)
			return nil, err
		}
	}
	defer stop(servers...)
	if err := postUntilAccepted(ctx, "http://127.0.0.1:29071/deployments", `{"uri":"http://`+counterAddress+`"}`); err != nil {
		return nil, err
	}
	for node := 1; node <= replicas; node++ {
		if err := postUntilAccepted(ctx, fmt.Sprintf("http://127.0.0.1:2808%d/Counter/ready/Add", node), "1"); err != nil {
			return nil, err
		}
	}
	time.Sleep(partitionTime)
	return counters{url: "http://127.0.0.1:28081/Counter/%s/%s", readVerb: http.MethodPost}.measure(ctx, loads)
}

func postUntilAccepted(ctx context.Context, url, body string) error {
	const patience = 5 * time.Second
	return retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		_, err := sendJSON(ctx, http.MethodPost, url, "", body)
		return err
	})
}
