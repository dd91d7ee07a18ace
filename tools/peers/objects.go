package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// counterVariable is the environment variable with the path of the program in ./counter.
// repeatOnLoopback sets it, so it also tells this command that it runs in the network namespace
// already.
const counterVariable = "PEERS_COUNTER"

// compareObjects measures deployed objects and the virtual objects of Restate, both over HTTP and
// on three nodes.
func (s *settings) compareObjects(ctx context.Context) error {
	return s.compareCounters(ctx, "objects", "calls of objects per second", loads)
}

// compareReads is compareObjects for reads and shared handlers.
func (s *settings) compareReads(ctx context.Context) error {
	return s.compareCounters(ctx, "reads", "reads of objects per second", readLoads)
}

// compareCounters runs the case with the given name. Two builds of farm need no Restate.
func (s *settings) compareCounters(ctx context.Context, name, title string, loads []load) error {
	if s.restate == "" && len(s.farms) < 2 {
		return errors.New("-restate must name bin/restate-server of the npm package @restatedev/restate-server-linux-x64")
	}
	counter := os.Getenv(counterVariable)
	if counter == "" {
		return s.repeatOnLoopback(ctx, name)
	}
	var titles []string
	for _, l := range loads {
		titles = append(titles, l.name)
	}
	t := newTable(title, titles...)
	for round := range s.rounds {
		if s.restate != "" {
			rates, err := s.measureRestate(ctx, filepath.Join(s.dir, fmt.Sprint("restate", round)), counter, loads)
			if err != nil {
				return err
			}
			t.add("Restate", rates...)
		}
		for i, farm := range s.farms {
			c := contender{build: farm, dir: filepath.Join(s.dir, fmt.Sprint("farm", i, "-", round))}
			rates, err := c.measureObjects(ctx, loads)
			if err != nil {
				return err
			}
			t.add(farm.name, rates...)
		}
	}
	return t.print()
}

// repeatOnLoopback runs the case in a network namespace with nothing but loopback, which needs
// root. No server can then reach the outside, and all ports are free.
func (s *settings) repeatOnLoopback(ctx context.Context, name string) error {
	counter := filepath.Join(s.dir, "counter")
	if _, err := output(command(ctx, ".", "go", "build", "-o", counter, "./counter")); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := command(ctx, ".", "unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@" -only `+name, "sh", self)
	cmd.Args = append(cmd.Args, os.Args[1:]...)
	cmd.Env = append(cmd.Env, counterVariable+"="+counter)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

const deployCounter = `"$farm" deploy --ns '*' --slots 100 ./counter`

// measureObjects returns the rates of all loads on a new farm.
func (c contender) measureObjects(ctx context.Context, loads []load) ([]float64, error) {
	if err := os.CopyFS(filepath.Join(c.dir, "counter"), os.DirFS("../../cmd/farm/internal/bench/testdata/counter")); err != nil {
		return nil, err
	}
	nodes, err := c.startNodes(ctx, devNodes)
	defer stop(nodes...)
	if err != nil {
		return nil, err
	}
	if err := c.shell(ctx, deployCounter); err != nil {
		return nil, err
	}
	token, err := output(command(ctx, c.dir, c.path, "token", "create", "--role", "run", "bench"))
	if err != nil {
		return nil, err
	}
	address, err := c.httpAddress()
	if err != nil {
		return nil, err
	}
	server := counters{url: "http://" + address + "/v1/namespaces/%s/call/Counter.%s", token: strings.TrimSpace(string(token)), readVerb: http.MethodGet}
	return server.measure(ctx, loads)
}

// httpAddress returns the first HTTP address of "farm dev". That command avoids the ports of the
// user's other farms, also in a network namespace.
func (c contender) httpAddress() (string, error) {
	log, err := os.ReadFile(filepath.Join(c.dir, "0.log"))
	if err != nil {
		return "", err
	}
	_, addresses, found := strings.Cut(string(log), "the HTTP API is at ")
	if !found {
		return "", fmt.Errorf("the farm names no HTTP address: %s", log)
	}
	first, _, _ := strings.Cut(addresses, ",")
	return first, nil
}
