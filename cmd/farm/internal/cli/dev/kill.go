package dev

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"farm/cmd/farm/internal/httpapi"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/net/ports"
	"farm/localfarm"
)

// Limits of --kill-every.
const (
	minKillEvery = time.Second
	maxKillEvery = time.Hour
	minKillNodes = 3
)

// checkKillEvery checks the value of --kill-every for a number of nodes, which is 0 while it is
// unknown.
func checkKillEvery(every time.Duration, nodes int) error {
	if every < minKillEvery || every > maxKillEvery {
		return usage.Errorf("dev: --kill-every must be between 1s and 1h")
	}
	if nodes != 0 && nodes < minKillNodes {
		return usage.Errorf("dev: --kill-every needs %d nodes, because a farm of %d cannot lose one: use -n %[1]d with a new --dir", minKillNodes, nodes)
	}
	return nil
}

// killNodes kills and restarts nodes until ctx ends.
func (a *actions) killNodes(ctx context.Context, cluster *localfarm.Cluster, every time.Duration) error {
	return cluster.Chaos(ctx, localfarm.ChaosOptions{Every: every, Logf: func(format string, args ...any) {
		a.io.Message("%s %s", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}})
}

// serveFailoverAPI serves the HTTP API from this process until ctx ends, and returns its address.
//
// The HTTP port of a killed node dies with the node, and a script usually knows only one URL. This
// server is a client of all nodes, so it continues each request at a surviving node. Like a node,
// it uses only the token of the request. It prefers the port just below the first node's, so that
// the URL is the same at each start: 7500 beside 7501.
func serveFailoverAPI(ctx context.Context, cluster *localfarm.Cluster) (string, error) {
	first, err := netip.ParseAddrPort(cluster.HTTPAddrs()[0])
	if err != nil {
		return "", err
	}
	var claim ports.Claim
	defer claim.Release()
	addr := fmt.Sprint("127.0.0.1:", first.Port()-1)
	// If that port is taken, use any free one.
	if taken := claim.Reserve(addr); taken != "" {
		addr = "127.0.0.1:0"
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return "", fmt.Errorf("HTTP API: %w", err)
	}
	server := &http.Server{Handler: httpapi.New(ctx, httpapi.Setup{Nodes: cluster.Addrs()}), ReadTimeout: pageReadTimeout}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { _ = server.Serve(listener) }() // it fails only when it is closed
	return listener.Addr().String(), nil
}
